/** The codec is shared with the stores, which write the blocks. */
export { decodeRowBlock, encodeRowBlock, type RowChange } from "@rhea/common";
