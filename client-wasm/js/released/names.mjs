// Reads the public names of the built package. At a release, record them with `node released/names.mjs > released/VERSION.txt`.
//
// A line of a record is a label and its members. `a=B` says that the type of `a` has the members of line B. `f(0)` is the first
// parameter of `f`, and `f()` its result. Labels are not names: a type may be replaced by any other with those members.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { buildSync } from "esbuild";
import { API, SignatureKind, SymbolFlags } from "typescript/sync";

const PACKAGE = fileURLToPath(new URL("..", import.meta.url));
const isOurs = (declaration) => declaration?.path.toLowerCase().startsWith(join(PACKAGE, "dist/").toLowerCase());

/** The package as a graph. A node has a `members` map from names to nodes, the names of its `required` fields, and may have a `label`. */
export function readNames() {
  const api = new API({ cwd: PACKAGE });
  try {
    const [{ program, checker }] = api.createSnapshot({ openProjects: [join(PACKAGE, "released/tsconfig.json")] }).getProjects();
    const types = new Types(checker);
    const read = (target) => {
      if (typeof target !== "string") return nodeOf(Object.entries(target).map(([name, inner]) => [name, read(inner)]));
      const path = join(PACKAGE, target);
      if (path.endsWith(".d.ts")) return types.module(program.getSourceFile(path));
      return nodeOf(path.endsWith(".js") ? exportsOf(path).map((name) => [name, nodeOf([])]) : []);
    };
    return read(JSON.parse(readFileSync(join(PACKAGE, "package.json"), "utf8")).exports);
  } finally {
    api.close();
  }
}

const nodeOf = (members, label) => ({ members: new Map(members), required: [], label });

/** Parsed, because Node.js cannot import every entry. */
function exportsOf(path) {
  return Object.values(buildSync({ entryPoints: [path], format: "esm", metafile: true, write: false }).metafile.outputs)[0].exports;
}

class Types {
  #checker;
  #nodes = new Map();

  constructor(checker) {
    this.#checker = checker;
  }

  module(file) {
    const checker = this.#checker;
    return nodeOf(checker.getExportsOfModule(checker.getSymbolAtLocation(file)).flatMap((exported) => {
      const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const value = symbol.flags & SymbolFlags.Value ? [checker.getTypeOfSymbol(symbol)] : [];
      const declared = symbol.flags & SymbolFlags.Type ? [checker.getDeclaredTypeOfSymbol(symbol)] : [];
      return this.#members([...declared, ...value].map((type) => [exported.name, type]));
    }));
  }

  /** Turns pairs of a name and a type into members. It merges equal names, and adds parameters and results. */
  #members(pairs) {
    const merged = new Map();
    for (const [name, type] of pairs) {
      merged.set(name, [...(merged.get(name) ?? []), type]);
      for (const signature of this.#parts(type).flatMap((part) => this.#signatures(part))) {
        pairs.push(...signature.getParameters().map((parameter, at) => [`${name}(${at})`, this.#checker.getTypeOfSymbol(parameter)]));
        pairs.push([`${name}()`, this.#checker.getReturnTypeOfSignature(signature)]);
      }
    }
    return [...merged].map(([name, types]) => [name, this.#node(types)]);
  }

  #node(types) {
    const parts = types.flatMap((type) => this.#parts(type)).filter((part) => part.isStringLiteralType() || this.#fields(part).length > 0);
    const key = parts.map(({ id }) => id).join();
    if (this.#nodes.has(key)) return this.#nodes.get(key);
    const literals = parts.filter((part) => part.isStringLiteralType()).map(({ value }) => [`"${encodeURI(value)}"`, nodeOf([])]);
    const node = nodeOf(literals, (types[0].getAliasSymbol() ?? parts[0]?.getSymbol())?.name.replace(/^(__.*|Omit|Pick)$/, ""));
    node.required = parts.flatMap((part) => this.#required(part));
    // Before its fields, which may refer to it.
    this.#nodes.set(key, node);
    const fields = parts.flatMap((part) => this.#fields(part)).map((field) => [field.name, this.#checker.getTypeOfSymbol(field)]);
    for (const member of this.#members(fields)) node.members.set(...member);
    return node;
  }

  /** Looks through unions, and through the platform's containers such as arrays and promises. */
  #parts(type) {
    if (type.isUnionType() || type.isIntersectionType()) return type.getTypes().flatMap((part) => this.#parts(part));
    const isContainer = type.isTypeReference() && !type.getSymbol()?.declarations.some(isOurs);
    return isContainer ? this.#checker.getTypeArguments(type).flatMap((part) => this.#parts(part)) : [type];
  }

  /** Without private and symbol-keyed fields. Those of a `Record` have no declaration. */
  #fields(type) {
    const isPublic = ({ name, declarations }) => !/[#@]|^prototype$/.test(name) && (declarations.length === 0 || declarations.some(isOurs));
    return type.isObjectType() ? this.#checker.getPropertiesOfType(type).filter(isPublic) : [];
  }

  /** The fields that a literal of this type must have. Only the package makes instances of classes, and objects with methods. */
  #required(type) {
    if (type.getSymbol()?.flags & SymbolFlags.Class) return [];
    return this.#fields(type).filter(({ flags }) => !(flags & (SymbolFlags.Optional | SymbolFlags.Method))).map(({ name }) => name);
  }

  #signatures(type) {
    const kinds = type.isObjectType() ? [SignatureKind.Call, SignatureKind.Construct] : [];
    return kinds.flatMap((kind) => this.#checker.getSignaturesOfType(type, kind)).filter(({ declaration }) => isOurs(declaration));
  }
}

/** Nodes with equal members share a line. */
function record(root) {
  const [labels, lines, referenced] = [new Map(), new Map(), new Set()];
  function visit(node, path) {
    if (labels.has(node)) {
      referenced.add(node);
      return labels.get(node);
    }
    const label = node.label && ![...labels.values()].includes(node.label) ? node.label : path;
    labels.set(node, label);
    const words = [...node.members].map(([name, member]) =>
      member.members.size > 0 ? `${name}=${visit(member, label + (name.startsWith(".") ? name.slice(1) || "/" : `.${name}`))}` : name);
    const text = words.filter((word) => word.includes("=") || !word.endsWith(")")).sort().join(" ");
    const equal = !referenced.has(node) && [...lines].find(([, other]) => other === text);
    if (equal) labels.set(node, equal[0]);
    else lines.set(label, text);
    return labels.get(node);
  }
  visit(root, "holdfast");
  return [...lines].map((line) => line.join(" ")).sort().join("\n");
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.log(record(readNames()));
