const FACTORS: Readonly<Record<string, number>> = {
  "": 1,
  k: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
};

/**
 * Turns a whole Kubernetes quantity such as `10Gi` or `500M` into bytes. The schema has checked its form, so anything else is NaN.
 */
export function quantityBytes(quantity: string): number {
  return /^[1-9][0-9]*(Ki|Mi|Gi|Ti|k|M|G|T)?$/.test(quantity) ? quantityValue(quantity) : Number.NaN;
}

/**
 * Turns a Kubernetes quantity such as `500m`, `1.5` or `2Gi` into its number, in the unit of the thing that it measures. The schema has
 * checked its form, so anything else is NaN.
 */
export function quantityValue(quantity: string | number): number {
  const [, digits, suffix = ""] = /^([0-9]+(?:\.[0-9]+)?)(m|k|M|G|T|Ki|Mi|Gi|Ti)?$/.exec(String(quantity)) ?? [];
  // 700 * 0.001 is more than 0.7.
  return suffix === "m" ? Number(digits) / 1000 : Number(digits) * (FACTORS[suffix] ?? Number.NaN);
}
