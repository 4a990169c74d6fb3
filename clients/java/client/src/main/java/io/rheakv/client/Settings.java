package io.rheakv.client;

import static java.util.Objects.requireNonNullElse;

import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * Where the gateways and the credentials are: in the builder, or else the environment, or else the Secret.
 *
 * @param endpoints URLs without a slash at the end
 * @param directory need not exist, and its files may be replaced at any time
 */
record Settings(
        List<String> endpoints,
        Path directory,
        @Nullable Path tokenFile,
        @Nullable String user) {
    private static final Pattern GATEWAY_URL = Pattern.compile("https?://\\S+");
    private static final Pattern PD_ADDRESS = Pattern.compile("([\\w.-]+|\\[[\\p{XDigit}:.]+]):\\d{1,5}");

    static Settings of(RheaClient.Builder given) {
        Map<String, String> environment = given.environment;
        Path named = given.credentialsDir != null ? given.credentialsDir : path(environment, "RHEA_CREDENTIALS_DIR");
        Path directory = requireNonNullElse(named, Path.of("/var/run/rhea"));
        boolean hasCredentials = named != null && hasAny(directory, "ca.crt", "token", "tls.crt");
        if (named != null && !hasCredentials && !hasAny(directory, "endpoints")) {
            String source = given.credentialsDir != null ? "credentialsDir" : "RHEA_CREDENTIALS_DIR";
            throw Failure.invalid(source + ": the directory " + named + " has no ca.crt, token, tls.crt or endpoints");
        }
        Path tokenFile = given.tokenFile != null ? given.tokenFile : path(environment, "RHEA_TOKEN_FILE");
        if (tokenFile != null && !Files.exists(tokenFile)) {
            throw Failure.invalid("the token file " + tokenFile + " does not exist");
        }
        String user = given.user != null ? given.user : variable(environment, "RHEA_USER");
        if (user != null && !user.matches("[a-z0-9.-]+")) {
            throw Failure.invalid('"' + user + "\" is no user's name: that of a RheaUser is NAME.NAMESPACE");
        }
        List<String> endpoints;
        if (given.endpoints != null) {
            // A program that names an http URL itself wants no credentials from its environment.
            boolean needsTls = (hasCredentials && given.credentialsDir != null) || given.tokenFile != null;
            endpoints = checked("endpoints", given.endpoints, needsTls);
        } else {
            boolean needsTls = hasCredentials || tokenFile != null;
            String list = variable(environment, "RHEA_ENDPOINTS");
            endpoints = list != null
                    ? checked("RHEA_ENDPOINTS", gatewaysIn(list), needsTls)
                    : checked(directory + "/endpoints", endpointsIn(directory), needsTls);
        }
        return new Settings(endpoints, directory, tokenFile, user);
    }

    private static @Nullable String variable(Map<String, String> environment, String name) {
        String value = environment.get(name);
        if (value != null && value.isBlank()) {
            throw Failure.invalid(name + " is empty: give it a value, or unset it");
        }
        return value;
    }

    private static @Nullable Path path(Map<String, String> environment, String name) {
        String value = variable(environment, name);
        return value == null ? null : Path.of(value);
    }

    private static boolean hasAny(Path directory, String... names) {
        return Stream.of(names).anyMatch(name -> Files.exists(directory.resolve(name)));
    }

    /** Leaves out the addresses of PD, which are for the Node.js client and rheactl. */
    private static List<String> gatewaysIn(String list) {
        if (list.contains("@")) {
            throw Failure.invalid("RHEA_ENDPOINTS: an endpoint must not have a user name or password");
        }
        var urls = new ArrayList<String>();
        for (String entry : split(list)) {
            if (GATEWAY_URL.matcher(entry).matches()) {
                urls.add(entry);
            } else if (!PD_ADDRESS.matcher(entry).matches()) {
                throw Failure.invalid(
                        "RHEA_ENDPOINTS: \"" + entry + "\" is neither a gateway's URL nor PD's host:port");
            }
        }
        if (urls.isEmpty()) {
            throw Failure.invalid(
                    "RHEA_ENDPOINTS has only addresses of PD, but this program needs a gateway: add its URL");
        }
        return urls;
    }

    private static List<String> endpointsIn(Path directory) {
        String text;
        try {
            text = readText(directory.resolve("endpoints"));
        } catch (IOException e) {
            throw Failure.invalid("there are no endpoints: give the URL of a gateway, set RHEA_ENDPOINTS, "
                    + "or mount a RheaUser's Secret: " + e);
        }
        if (text.isEmpty()) {
            throw Failure.invalid(
                    directory + "/endpoints is empty, because the cluster has no gateway: set its spec.gateway");
        }
        return split(text);
    }

    private static List<String> split(String list) {
        return Stream.of(list.split(",", -1)).map(String::strip).toList();
    }

    private static List<String> checked(String source, List<String> endpoints, boolean needsTls) {
        for (String endpoint : endpoints) {
            if (endpoint.contains("@")) {
                throw Failure.invalid(source + ": an endpoint must not have a user name or password");
            }
            if (!isUrl(endpoint)) {
                throw Failure.invalid(
                        source + ": endpoint \"" + endpoint + "\" is not a URL such as https://demo-gateway.rhea.svc");
            }
            if (needsTls && !isSecure(endpoint)) {
                throw Failure.invalid(source + ": credentials are not sent to " + endpoint + ": use https");
            }
        }
        return endpoints.stream().map(url -> url.replaceAll("/+$", "")).toList();
    }

    private static boolean isUrl(String endpoint) {
        try {
            var url = new URI(endpoint);
            return endpoint.matches("https?://[^?#,]+") && url.getHost() != null && url.getPort() <= 65_535;
        } catch (URISyntaxException _) {
            return false;
        }
    }

    static boolean isSecure(String endpoint) {
        return endpoint.startsWith("https:");
    }

    /** Drops a byte order mark, and white space at both ends. */
    private static String readText(Path file) throws IOException {
        String text = Files.readString(file);
        return (text.startsWith("\uFEFF") ? text.substring(1) : text).strip();
    }

    /** Reads the token, which is empty if there is none. */
    String token() throws IOException {
        Path file = requireNonNullElse(tokenFile, directory.resolve("token"));
        String token = tokenFile != null || Files.exists(file) ? readText(file) : "";
        if (tokenFile != null && token.isEmpty()) {
            // Without a token, the request would log in with the directory's certificate.
            throw new IOException("the token file " + file + " is empty");
        }
        // The JDK would refuse the header with a message that quotes the token.
        if (!token.chars().allMatch(character -> character > ' ' && character <= '~')) {
            throw new IOException("the token file " + file + " has more than one word of ASCII");
        }
        return token;
    }
}
