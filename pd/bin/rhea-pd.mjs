#!/usr/bin/env node
import { launchServer } from "../../scripts/launch.mjs";

await launchServer("pd/dist/bin/rhea-pd.js");
