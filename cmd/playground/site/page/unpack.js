// Restores the WebAssembly program from the streams of ../streams.go.

/**
 * @typedef {{ before: number, streams: number[], forms: { opcode: number, operands: number[] }[], singles: number, firstRelative: number,
 *   packed: number, unpacked: number }} Layout
 */

/** @type {(packed: Uint8Array, layout: Layout) => Uint8Array<ArrayBuffer>} */
export function unpack(packed, { before, streams, forms, singles, firstRelative, unpacked }) {
  const program = new Uint8Array(unpacked), positions = new Int32Array(streams.length + 1), previous = new Uint8Array(streams.length << 4);
  positions[0] = before;
  streams.forEach((size, i) => { positions[i + 1] = positions[i] + size; });
  // Flat arrays make the loop several times faster. A form has at most two operands.
  const opcodes = Int16Array.from(forms, (f) => f.opcode);
  const first = Int8Array.from(forms, (f) => f.operands[0] ?? -1), second = Int8Array.from(forms, (f) => f.operands[1] ?? -1);
  program.set(packed.subarray(0, before));
  let written = before;
  for (const end = positions[1]; positions[0] < end;) {
    const form = packed[positions[0]++];
    if (opcodes[form] >= 0) program[written++] = opcodes[form];
    for (let stream = first[form], next = second[form]; stream >= 0; stream = next, next = -1) {
      for (let at = stream << 4; ; at++) {
        let byte = packed[positions[stream]++];
        if (stream >= firstRelative) byte = previous[at] = byte & 0x80 | (byte + previous[at]) & 0x7f;
        program[written++] = byte;
        if (byte < 0x80 || stream === singles) break;
      }
    }
  }
  program.set(packed.subarray(positions[streams.length]), written);
  return program;
}
