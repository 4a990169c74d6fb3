#!/usr/bin/env node
import { launchServer } from "../../scripts/launch.mjs";

await launchServer("store/dist/bin/rhea-store.js");
