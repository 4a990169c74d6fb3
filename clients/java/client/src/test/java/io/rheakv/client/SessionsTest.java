package io.rheakv.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import org.junit.jupiter.api.Test;

class SessionsTest {
    @Test
    void aSessionNeverAcknowledgesAnOpenWrite() {
        var random = new Seeded();
        var sessions = new Sessions();
        var stuck = new Sessions.Identity();
        String first = sessions.fields(List.of(stuck)).getFirst();
        var open = new ArrayList<Sessions.Identity>();
        var seen = new HashSet<String>();
        for (int i = 0; i < 2 * Sessions.WINDOW; i++) {
            open.add(new Sessions.Identity());
            String[] newest = sessions.fields(open).getLast().split(",", -1);
            assertTrue(seen.add(newest[0] + ',' + newest[1]));
            for (String field : sessions.fields(open)) {
                String[] parts = field.split(",", -1);
                long ahead = Long.parseLong(parts[1]) - Long.parseLong(parts[2]);
                assertTrue(ahead >= 0 && ahead < Sessions.WINDOW, field);
            }
            if (open.size() > 3) {
                sessions.end(open.remove(random.below(open.size())));
            }
        }
        assertEquals(first, sessions.fields(List.of(stuck)).getFirst());
    }
}
