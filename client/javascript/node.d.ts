// SPDX-License-Identifier: Apache-2.0
// The parts of Node.js that the source uses. Not every build of Node.js comes with its types, and
// the package's own declarations must not depend on them.
interface JSON {
  rawJSON(text: string): object;
  parse(text: string, reviver: (key: string, value: any, context: { source?: string }) => any): any;
}
declare module 'node:buffer' {
  export class Buffer extends Uint8Array {
    static from(data: string | Uint8Array, encoding?: string): Buffer;
    static from(data: any, ...more: any[]): never;
    static byteLength(data: string | Uint8Array): number;
    static concat(parts: Uint8Array[]): Buffer;
    toString(encoding?: string): string;
  }
}
declare module 'node:crypto' {
  export function randomUUID(): string;
}
declare module 'node:fs' {
  export function readFileSync(path: string, encoding: string): string;
}
declare module 'node:process' {
  export function emitWarning(text: string, type: string): void;
}
declare module 'node:util' {
  export const types: {
    isAnyArrayBuffer(value: unknown): boolean;
    isGeneratorObject(value: unknown): boolean;
  };
}
declare module 'node:http' {
  export class Agent {
    constructor(options: object);
    freeSockets: Record<string, { destroy(): void }[]>;
  }
  export interface IncomingMessage extends AsyncIterable<Uint8Array> {
    statusCode: number;
    headers: Record<string, string | undefined>;
  }
  export interface Socket {
    authorizationError?: unknown;
    end(): void;
    once(event: 'connect' | 'secureConnect', listener: () => void): this;
  }
  export interface ClientRequest {
    reusedSocket: boolean;
    socket: Socket | null;
    on(event: 'socket', listener: (socket: Socket) => void): this;
    on(event: 'response', listener: (response: IncomingMessage) => void): this;
    on(event: 'error', listener: (error: Error) => void): this;
    on(event: 'close', listener: () => void): this;
    end(body?: string | Uint8Array): this;
    destroy(error?: Error): this;
  }
  export function request(options: object): ClientRequest;
}
declare module 'node:https' {
  export { Agent, request } from 'node:http';
}
