import type * as Acorn from "acorn" with { "resolution-mode": "import" };

export function loadAcorn(): typeof Acorn;
