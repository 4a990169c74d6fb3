/**
 * Lets `-n`, `--context` and `--kubeconfig` stand anywhere before `--`, as with kubectl. The parser sees them only
 * before the command, because it forwards the rest of most commands to `rheactl` unparsed.
 */
const KUBE_FLAG = /^(-n|--namespace|--context|--kubeconfig)(=.*)?$/s;

/** Moves those flags to the front. Both they and the other words keep their order. */
export function kubeFlagsFirst(args: readonly string[]): string[] {
  const [flags, others, left]: [string[], string[], string[]] = [[], [], [...args]];
  while (left.length > 0 && left[0] !== "--") {
    const [, name, inline] = KUBE_FLAG.exec(left[0] ?? "") ?? [];
    const value = inline?.slice(1) ?? left[1];
    // `rheactl lock` has a --context of its own.
    const isForLock = name === "--context" && others.includes("ctl") && others.includes("lock");
    if (name === undefined || value === undefined || value.startsWith("-") || isForLock)
      others.push(...left.splice(0, 1));
    else {
      flags.push(name, value);
      left.splice(0, inline === undefined ? 2 : 1);
    }
  }
  return [...flags, ...others, ...left];
}
