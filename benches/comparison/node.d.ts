// The parts of Node.js that client_app.mjs uses. Debian packages no type definitions for it.

declare const process: { argv: string[]; stdin: unknown; exit(): never };

declare module 'node:assert' {
  export function ok(value: unknown, message?: string): void;
}

declare module 'node:fs' {
  export function readFileSync(path: string): Uint8Array;
  export function readFileSync(path: string, encoding: 'utf8'): string;
}

declare module 'node:module' {
  export function createRequire(url: string): NodeRequire;
  type NodeRequire = (name: 'redis') => Record<'createClient' | 'commandOptions', CallableFunction>;
}

declare module 'node:readline' {
  export function createInterface(options: { input: unknown }): AsyncIterable<string>;
}
