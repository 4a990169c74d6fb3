import assert from "node:assert/strict";
import { RESERVATION_LIMITS, Read, toBytes, type KeyReservationInit, type ReadResultInit } from "@rhea/proto";
import { VirtualTime } from "@rhea/testkit";
import type { ReplySink } from "../reply-sink.js";
import { Reservations } from "./reservations.js";

const KEY = Buffer.from("a");

function makeReservations() {
  const time = new VirtualTime();
  const reservations = new Reservations({ regionId: 1, context: { env: time } });
  const reserve = (startedAt: number, more: KeyReservationInit = {}, key = KEY) => {
    const request = { state: "waits", disconnect: (): void => undefined };
    const respond = ({ exists }: ReadResultInit): void => void (request.state = exists ? "ask again" : "granted");
    const sink: ReplySink = {
      command: () => assert.fail(),
      error: () => assert.fail(),
      read: (_, result) => respond(result),
      park: (_id, _bytes, onGone) => {
        request.disconnect = onGone;
        return { respond, resume: () => assert.fail() };
      },
    };
    const reservation = { transactionId: Buffer.alloc(16, startedAt), startedAt, leaseMs: 1_000, ...more };
    reservations.serve({ id: 0, sink, epoch: undefined, read: Read.decode(toBytes(Read, { key, reservation })) });
    return request;
  };
  return { time, reservations, reserve };
}

describe("reservations", () => {
  it("go to the oldest transaction that is still connected, and not on a renewal", () => {
    const { reserve } = makeReservations();
    reserve(1);
    const [fourth, third, second] = [reserve(4), reserve(3), reserve(2)];
    second.disconnect();
    assert.deepEqual([reserve(1).state, third.state], ["granted", "waits"]);
    reserve(1, { leaseMs: 0 });
    assert.deepEqual([third.state, fourth.state], ["granted", "waits"]);
  });

  it("are shared among readers, and expire unless renewed", async () => {
    const { time, reservations, reserve } = makeReservations();
    const all = [reserve(1, { shared: true }), reserve(2, { shared: true }), reserve(3)];
    await time.advance(1_499);
    assert.deepEqual(
      all.map(({ state }) => state),
      ["granted", "granted", "ask again"],
    );
    assert.equal(reservations.isReserved(KEY), true);
    await time.advance(1);
    assert.equal(reservations.isReserved(KEY), false);
  });

  it("are refused beyond their limits", () => {
    const { reserve } = makeReservations();
    for (const wrong of [{ leaseMs: 5_001 }, { transactionId: KEY }])
      assert.throws(() => reserve(1, wrong), { code: "INVALID_ARGUMENT" });
    for (let i = 0; i < RESERVATION_LIMITS.perRegion; i++) reserve(1, {}, Buffer.from(String(i)));
    assert.throws(() => reserve(1), { code: "SERVER_BUSY" });
    assert.equal(reserve(1, {}, Buffer.from("0")).state, "granted");
  });
});
