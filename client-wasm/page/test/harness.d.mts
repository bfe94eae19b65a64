import type { TestContext } from "node:test";
import type { Browser } from "playwright-core";

export interface Program {
  readonly stderr: string;
  readonly exited: Promise<number | string>;
  kill(signal: NodeJS.Signals): void;
}

export class Scope {
  static of(t: TestContext): Scope;
  readonly folder: string;
}

export class StorageNode {
  static create(scope: Scope, name: string, flags: string[]): Promise<StorageNode>;
  readonly url: string;
  readonly flags: string[];
  spawn(binary: string): Program;
}

export const REMOTE: string;
export const binary: string;
export const full: boolean;
export function freePort(): Promise<number>;
export function launchChromium(scope: Scope): Promise<Browser>;
export function until(description: string, condition: () => unknown): Promise<void>;
export function untilServing(program: Program, url: string): Promise<void>;
