// The parts of Go's wasm_exec.js that machine.js uses.
declare class Go {
  importObject: { gojs: WebAssembly.ModuleImports };
  mem: DataView;
  exit: (code: number) => void;
  run(instance: WebAssembly.Instance): Promise<void>;
  _values: unknown[];
  _goRefCounts: number[];
  _ids: Map<unknown, number>;
  _idPool: number[];
  _resume(): void;
}
declare const process: object;
