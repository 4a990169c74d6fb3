import type * as Commander from "commander" with { "resolution-mode": "import" };

export function loadCommander(): typeof Commander;
