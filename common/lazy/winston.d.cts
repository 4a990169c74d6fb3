import type * as Winston from "winston" with { "resolution-mode": "import" };

export function loadWinston(): typeof Winston;
