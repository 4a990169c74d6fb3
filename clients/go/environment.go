package rhea

import (
	"cmp"
	"net/url"
	"os"
	"regexp"
	"strings"
)

var (
	gatewayURL = regexp.MustCompile(`^https?://\S+$`)
	pdAddress  = regexp.MustCompile(`^([\w.-]+|\[[[:xdigit:]:.]+\]):\d{1,5}$`)
)

// variable returns "" for a variable that is not set.
func variable(name string) (string, error) {
	value, isSet := os.LookupEnv(name)
	if isSet && strings.TrimSpace(value) == "" {
		return "", invalid("%s is empty: give it a value, or unset it", name)
	}
	return value, nil
}

// locate finds the credentials and the gateways: in the Config, or else the environment, or else the Secret.
func locate(config Config) (dir credentials, endpoints []string, err error) {
	named, source := config.CredentialsDir, "Config.CredentialsDir"
	if named == "" {
		source = "RHEA_CREDENTIALS_DIR"
		if named, err = variable(source); err != nil {
			return "", nil, err
		}
	}
	dir = credentials(cmp.Or(named, podCredentials))
	needsTLS := named != "" && dir.hasAny("ca.crt", "token", "tls.crt")
	if named != "" && !needsTLS && !dir.hasAny("endpoints") {
		return "", nil, invalid("%s: the directory %s has no ca.crt, token, tls.crt or endpoints", source, dir)
	}
	if len(config.Endpoints) > 0 {
		// A program that names an http URL itself wants no credentials from its environment.
		endpoints, err = checkEndpoints("Config.Endpoints", config.Endpoints, needsTLS && config.CredentialsDir != "")
		return dir, endpoints, err
	}
	source = "RHEA_ENDPOINTS"
	if endpoints, err = gatewaysInVariable(); err == nil && endpoints == nil {
		source = string(dir) + "/endpoints"
		endpoints, err = dir.endpoints()
	}
	if err == nil {
		endpoints, err = checkEndpoints(source, endpoints, needsTLS)
	}
	return dir, endpoints, err
}

// gatewaysInVariable leaves out the addresses of PD, which are for the Node.js client and rheactl.
func gatewaysInVariable() (urls []string, err error) {
	list, err := variable("RHEA_ENDPOINTS")
	if list == "" {
		return nil, err
	}
	if strings.Contains(list, "@") {
		return nil, invalid("RHEA_ENDPOINTS: an endpoint must not have a user name or password")
	}
	for entry := range strings.SplitSeq(list, ",") {
		if entry = strings.TrimSpace(entry); gatewayURL.MatchString(entry) {
			urls = append(urls, entry)
		} else if !pdAddress.MatchString(entry) {
			return nil, invalid("RHEA_ENDPOINTS: %q is neither a gateway's URL nor PD's host:port", entry)
		}
	}
	if urls == nil {
		return nil, invalid("RHEA_ENDPOINTS has only addresses of PD, but this program needs a gateway: add its URL")
	}
	return urls, nil
}

func checkEndpoints(source string, endpoints []string, needsTLS bool) (urls []string, err error) {
	for _, endpoint := range endpoints {
		if strings.Contains(endpoint, "@") {
			return nil, invalid("%s: an endpoint must not have a user name or password", source)
		}
		u, err := url.Parse(endpoint)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.ContainsAny(endpoint, "?#,") {
			return nil, invalid("%s: endpoint %q is not a URL such as https://demo-gateway.rhea.svc", source, endpoint)
		}
		if u.Scheme == "http" && needsTLS {
			return nil, invalid("%s: credentials are not sent to %s: use https", source, endpoint)
		}
		urls = append(urls, strings.TrimRight(u.String(), "/"))
	}
	return urls, nil
}
