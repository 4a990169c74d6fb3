package rhea

import (
	"os"
	"regexp"
	"strings"
)

var userName = regexp.MustCompile(`^[a-z0-9.-]+$`)

// bearer is a token file outside the credentials directory, and the user that a token acts as. Either may be empty.
type bearer struct{ file, user string }

func bearerOf(config Config, endpoints []string) (b bearer, err error) {
	b = bearer{config.TokenFile, config.User}
	if b.file == "" {
		b.file, err = variable("RHEA_TOKEN_FILE")
	}
	if b.user == "" && err == nil {
		b.user, err = variable("RHEA_USER")
	}
	if err != nil {
		return b, err
	}
	if b.user != "" && !userName.MatchString(b.user) {
		return b, invalid("%q is no user's name: that of a RheaUser is NAME.NAMESPACE", b.user)
	}
	if b.file == "" {
		return b, nil
	}
	if _, err := os.Stat(b.file); err != nil {
		return b, invalid("the token file: %v", err)
	}
	// A program that names an http URL itself wants no credentials from its environment.
	_, err = checkEndpoints("the token file", endpoints, config.TokenFile != "" || len(config.Endpoints) == 0)
	return b, err
}

func (b bearer) token(dir credentials) (string, error) {
	if b.file == "" {
		return dir.token()
	}
	data, err := os.ReadFile(b.file)
	token := strings.TrimSpace(string(data))
	if err == nil && token == "" {
		// Without a token, the request would log in with the directory's certificate.
		err = invalid("the token file %s is empty", b.file)
	}
	return token, err
}
