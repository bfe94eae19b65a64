// Reads the services and messages from the .proto files, so that a new RPC is flooded without a change here.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";

import { encode } from "./protobuf.mjs";

const FOLDER = new URL("../../proto/proto/holdfast/v1/", import.meta.url);
const SOURCE = readdirSync(FOLDER)
  .filter((name) => name.endsWith(".proto"))
  .map((name) => readFileSync(new URL(name, FOLDER), "utf8").replace(/\/\/.*/g, ""))
  .join("\n");

const MESSAGES = new Map(blocks("message").map(({ name, text }) => [name, fieldsIn(text)]));

/** Each has a `name` such as "Objects/Put", the types `request` and `response`, and `streamsRequests`. */
export const RPCS = blocks("service").flatMap((service) =>
  [...service.text.matchAll(/\brpc (\w+)\((stream )?(\w+)\)\s+returns \((?:stream )?(\w+)\)/g)].map(
    ([, method, stream, request, response]) => ({ name: `${service.name}/${method}`, request, response, streamsRequests: !!stream }),
  ),
);
assert.equal(RPCS.length, SOURCE.match(/^\s*rpc\b/gm).length, "the declaration of an RPC was not understood");

/** Encodes a `type` with the fields named in `values`. A field that is itself a request is filled in the same way. */
export function encodeRequest(type, values, repetitions = 1) {
  return encode(
    MESSAGES.get(type).flatMap(({ name, number, type: fieldType, isRepeated }) => {
      const isScalar = /^[a-z]/.test(fieldType) || typeof values[name] === "number";
      if (isScalar && Object.hasOwn(values, name)) return [[number, values[name]]];
      if (values[name]?.constructor === Object) return [[number, encodeRequest(fieldType, values[name])]];
      if (!fieldType.endsWith("Request")) return [];
      return Array(isRepeated ? repetitions : 1).fill([number, encodeRequest(fieldType, values)]);
    }),
  );
}

/** Whether a `type` carries an object's bytes, at any depth. */
export function carriesBody(type) {
  return (MESSAGES.get(type) ?? []).some((field) => field.name === "body" || (field.type !== type && carriesBody(field.type)));
}

export function isBatch(type) {
  return MESSAGES.get(type).some((field) => field.isRepeated && field.type.endsWith("Request"));
}

/** The top-level declarations of one kind. */
function blocks(keyword) {
  const pattern = new RegExp(`^${keyword} (\\w+) \\{(?:\\}|(.*?)^\\})`, "gms");
  return [...SOURCE.matchAll(pattern)].map(([, name, text = ""]) => ({ name, text }));
}

/** Includes the fields of nested messages, which only `carriesBody` may rely on. */
function fieldsIn(text) {
  return [...text.matchAll(/(repeated )?(\w+) (\w+) = (\d+);/g)].map(([, repeated, type, name, number]) => ({
    name,
    type,
    number: Number(number),
    isRepeated: !!repeated,
  }));
}
