/** `shell NAME`: a prompt for `rheactl` commands, over connections that stay open. */
import { createInterface } from "node:readline/promises";
import { RheaError } from "@rhea/common";
import { splitCommandLine } from "./split-line.js";
import { connectCluster } from "./connection.js";
import type { PluginContext } from "./context.js";

/** Runs until `exit` or the end of the input. Without a terminal, returns the last command's exit code. */
export async function runShell(context: PluginContext, name: string): Promise<number> {
  const { cli } = context;
  const connection = await connectCluster({ ...context, cli: { ...cli, onInterrupt } }, name);
  const lines = createInterface({
    input: cli.stdin,
    output: cli.stdout,
    prompt: cli.isTerminal ? `${name}> ` : "",
    terminal: cli.isTerminal,
  });
  let code = 0;
  // Piped input ends while its lines still run, and a prompt throws then.
  let hasEnded = false;
  lines.once("close", () => (hasEnded = true));
  const prompt = (): void => (hasEnded ? undefined : lines.prompt());
  try {
    if (cli.isTerminal)
      cli.stdout.write(`connected to ${context.kube.namespace}/${name}: put, get, scan, stores, --help, exit\n`);
    prompt();
    for await (const line of lines) {
      const words = line.trim();
      if (words === "exit" || words === "quit") break;
      if (words !== "") code = await runLine(words);
      prompt();
    }
  } finally {
    lines.close();
    await connection.close();
  }
  return cli.isTerminal ? 0 : code;

  /** The prompt reads the keys, so Ctrl-C reaches it and not the process. */
  function onInterrupt(listener: () => void): () => void {
    const release = cli.onInterrupt?.(listener);
    lines.on("SIGINT", listener);
    return () => {
      lines.off("SIGINT", listener);
      release?.();
    };
  }

  async function runLine(words: string): Promise<number> {
    try {
      return await connection.run(splitCommandLine(words));
    } catch (error) {
      cli.stderr.write(`${RheaError.from(error).message}\n`);
      return 2;
    }
  }
}
