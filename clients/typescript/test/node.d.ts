/** The parts of Node.js that the tests use. The package declares its own, so it needs no `@types/node`. */

declare const process: { env: Record<string, string> };

declare module 'node:test' {
  export function test(name: string, options: { timeout: number }, body: () => Promise<void>): void;
}

declare module 'node:assert/strict' {
  export function ok(value: unknown, message?: string): asserts value;
  export function equal(actual: unknown, expected: unknown): void;
  export function deepEqual(actual: unknown, expected: unknown): void;
  export function rejects(promise: Promise<unknown>, expected: object): Promise<void>;
  export function throws(call: () => unknown, expected: object): void;
}

declare function setImmediate(work: () => void): void;

declare module 'node:async_hooks' {
  export class AsyncLocalStorage<T> {
    getStore(): T;
    run<R>(store: T, work: () => R): R;
  }
}

declare module 'node:child_process' {
  export interface ChildProcess {
    pid: number;
    stdout: ChildProcess['stderr'];
    stderr: { on(event: 'data', listener: (data: unknown) => void): void };
    on(event: 'exit', listener: () => void): void;
    kill(signal: string): void;
  }
  export function spawn(command: string, args: string[], options: object): ChildProcess;
  export function execFileSync(command: string, args: string[], options: object): void;
}

declare module 'node:crypto' {
  export const webcrypto: Crypto;
}

declare module 'node:fs' {
  export function readFileSync(path: string, encoding: 'utf8'): string;
  export function mkdtempSync(prefix: string): string;
  export function rmSync(path: string, options: object): void;
}

declare module 'node:https' {
  export function createServer(options: object): {
    listen(port: number, host: string, listener: () => void): void;
    address(): { port: number };
    close(): void;
  };
}

declare module 'node:net' {
  export interface Socket {
    on(event: 'error', listener: () => void): Socket;
    write(text: string): void;
  }
  export function createServer(serve: (socket: Socket) => void): ReturnType<typeof import('node:https').createServer>;
}

declare module 'node:os' {
  export function tmpdir(): string;
}

declare module 'node:v8' {
  export function serialize(value: unknown): Uint8Array;
  export function deserialize(data: Uint8Array): unknown;
}
