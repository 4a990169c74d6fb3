package io.rheakv.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SettingsTest {
    @Test
    void theBuilderWinsOverTheEnvironmentAndThatOverTheSecret(@TempDir Path secret) throws IOException {
        Files.writeString(secret.resolve("endpoints"), "\uFEFFhttps://a/, https://b\r\n");
        var variables = new HashMap<>(Map.of("RHEA_CREDENTIALS_DIR", secret.toString()));
        var builder = RheaClient.builder();
        assertEquals(
                List.of("https://a", "https://b"),
                Settings.of(builder.environment(variables)).endpoints());
        variables.put("RHEA_ENDPOINTS", "pd:7400,https://c");
        assertEquals(
                List.of("https://c"),
                Settings.of(builder.environment(variables)).endpoints());
        assertEquals(
                List.of("http://d"), Settings.of(builder.endpoints("http://d")).endpoints());
    }

    @Test
    void aTokenThatCannotBeSentIsNotQuoted(@TempDir Path secret) throws IOException {
        Files.writeString(secret.resolve("token"), "secret\nwords");
        var settings = new Settings(List.of("https://a"), secret, null, null);
        assertFalse(assertThrows(IOException.class, settings::token).toString().contains("words"));
    }
}
