/** Headless Chromium, for the dashboard's tests and benchmark. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium, type Browser } from "playwright-core";

/** They keep the browser from contacting anything but the page. */
const FLAGS = [
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

/** Starts the program that the variable CHROMIUM names, or else the first Chromium or Chrome in the PATH. */
export function launchBrowser(): Promise<Browser> {
  const { CHROMIUM, PATH = "" } = process.env;
  const candidates = ["chromium", "chromium-browser", "google-chrome"].flatMap((name) =>
    PATH.split(delimiter).map((folder) => join(folder, name)),
  );
  const executablePath =
    CHROMIUM ??
    candidates.find(existsSync) ??
    assert.fail("Chromium is missing: install it, or set CHROMIUM to its path");
  return chromium.launch({ executablePath, args: ["--disable-gpu", ...FLAGS] });
}
