#!/usr/bin/env node
import { launch } from "../../scripts/launch.mjs";

await launch("gateway/dist/bin/rhea-gateway.js");
