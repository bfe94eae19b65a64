// The wire format of protobuf messages and of gRPC's frames, by field number.

/** `fields` are `[number, value]`. A value is a whole number, a string or bytes. */
export function encode(fields) {
  return Buffer.concat(
    fields.flatMap(([number, value]) => {
      if (typeof value === "number") return [varint(number * 8), varint(value)];
      const bytes = typeof value === "string" ? Buffer.from(value) : value;
      return [varint(number * 8 + 2), varint(bytes.length), bytes];
    }),
  );
}

/** Maps each field's number to its last value. */
export const decode = (message) => new Map(decodeAll(message));

/** Each `[number, value]` in order. A fixed-width value is given as bytes. */
export function decodeAll(message) {
  let at = 0;
  const readVarint = () => {
    let value = 0;
    for (let weight = 1; ; weight *= 128) {
      const byte = message.readUInt8(at++);
      value += (byte % 128) * weight;
      if (byte < 128) return value;
    }
  };
  const fields = [];
  while (at < message.length) {
    const tag = readVarint();
    const [value, isBytes] = [{ 1: 8, 5: 4 }[tag % 8] ?? readVarint(), tag % 8 !== 0];
    fields.push([Math.floor(tag / 8), isBytes ? message.subarray(at, at + value) : value]);
    if (isBytes) at += value;
  }
  return fields;
}

/** Prefixes a message with its length, or with the claim of another. */
export function frame(message, announcedBytes = message.length) {
  const header = Buffer.alloc(5);
  header.writeUInt32BE(announcedBytes, 1);
  return Buffer.concat([header, message]);
}

/** The messages in a response's body. */
export function unframe(body) {
  const messages = [];
  for (let at = 0; at < body.length; at += 5 + messages.at(-1).length) {
    messages.push(body.subarray(at + 5, at + 5 + body.readUInt32BE(at + 1)));
  }
  return messages;
}

function varint(value) {
  const bytes = [];
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  return Buffer.from([...bytes, rest]);
}
