import { memoryObjectStore } from "./memory-store.js";
import { describeObjectStore } from "./object-store-suite.js";

describe("the memory store", () => describeObjectStore(memoryObjectStore));
