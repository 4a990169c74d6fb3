package example;

import io.rheakv.client.Txn;
import io.rheakv.spring.*;
import java.time.Duration;
import net.javacrumbs.shedlock.spring.annotation.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.scheduling.annotation.*;

@SpringBootApplication
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "10s")
class Billing {
    @ConfigurationProperties("plan")
    record Plan(int cents, String currency, Duration work) {}

    private final Live<Plan> plans;

    Billing(Live<Plan> plans) {
        this.plans = plans;
    }

    @Scheduled(fixedDelay = 1000)
    @SchedulerLock(name = "billing/invoicing", lockAtLeastFor = "1s")
    void invoice() throws InterruptedException {
        Plan plan = plans.get();
        JobLock lock = JobLock.current();
        IO.println("Run " + lock.token() + " charges " + plan.cents() + " " + plan.currency());
        Thread.sleep(plan.work()); // stands for the real work
        lock.commit(new Txn().put("billing/invoice", lock.token() + ": " + plan.cents() + " " + plan.currency()));
    }

    static void main(String[] args) {
        SpringApplication.run(Billing.class, args);
    }
}
