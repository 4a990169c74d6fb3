import { memoryObjectStore } from "./memory-store.js";
import { describeObjectStore } from "../testing/object-store-suite.js";

describe("the memory store", () => describeObjectStore(memoryObjectStore));
