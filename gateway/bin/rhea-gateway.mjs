#!/usr/bin/env node
import { launchServer } from "../../scripts/launch.mjs";

await launchServer("gateway/dist/bin/rhea-gateway.js");
