export type { Cut, CutRegion, CutSource, KeyRange, RangeState, RowBlock } from "./cut/cut.js";
export type { ObjectInfo, ObjectStore } from "./objects/object-store.js";
