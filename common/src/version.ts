/** The version of this build, which every program reports. `npm version` writes it. */
export const VERSION = "0.7.0";
