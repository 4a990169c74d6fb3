// Does what a put does, so that the difference is the cost of `execute` itself.
export const name = "put";
export const version = 1;

export function run([key], value) {
  key.put(value);
}
