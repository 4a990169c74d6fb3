/** One JVM that hosts any number of Java drivers, because starting one for each would double the tests' time. */
import { spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { SMALL_JVM, buildJava } from "../harness/java.js";
import { Driver } from "./driver.js";

export class JavaHost implements Disposable {
  readonly #jvm: ChildProcessWithoutNullStreams;
  readonly #port: number;

  private constructor(jvm: ChildProcessWithoutNullStreams, port: number) {
    this.#jvm = jvm;
    this.#port = port;
  }

  static async start(): Promise<JavaHost> {
    const jar = join((await buildJava()).tree, "e2e/clients/driver/java/target/program.jar");
    const jvm = spawn("java", [...SMALL_JVM, "-jar", jar]);
    let errors = "";
    jvm.stderr.setMaxListeners(0).on("data", (chunk: Buffer) => (errors += String(chunk)));
    for await (const port of createInterface(jvm.stdout)) return new JavaHost(jvm, Number(port));
    await once(jvm, "close");
    throw new Error(`the JVM has ended: ${errors}`);
  }

  /** Takes a driver's arguments. SIGKILL ends only this client, but any other signal goes to the whole JVM. */
  driver(args: readonly string[], env: NodeJS.ProcessEnv = {}): Driver {
    const socket = connect({ port: this.#port, host: "127.0.0.1", noDelay: true });
    socket.write(`${JSON.stringify({ args, env })}\n`);
    return new Driver({
      stdin: socket,
      stdout: socket,
      stderr: this.#jvm.stderr,
      kill: (signal) => (signal === "SIGKILL" ? socket.destroy() : this.#jvm.kill(signal)),
      on: (event, listener) => socket.on(event, listener),
    });
  }

  close(): void {
    this.#jvm.kill("SIGKILL");
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
