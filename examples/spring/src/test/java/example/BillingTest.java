package example;

import static java.util.concurrent.TimeUnit.MINUTES;
import static org.awaitility.Awaitility.await;

import io.rheakv.client.RheaClient;
import io.rheakv.client.Txn;
import io.rheakv.junit.EphemeralRhea;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
@EphemeralRhea("k8s/team.yaml")
class BillingTest {
    @Test
    void chargesTheNewPrice(RheaClient rhea) {
        rhea.commit(new Txn().put("billing/config/plan.cents", "120").put("billing/config/plan.currency", "USD"));
        await().atMost(1, MINUTES)
                .until(() -> rhea.get("billing/invoice").stream().anyMatch(it -> it.text().endsWith("120 USD")));
    }
}
