// Writes a node's responses as TypeScript values of their documented types, for tsc to check.
// Usage: node answers.mjs openapi.json answers.har answers.ts
import { readFileSync, writeFileSync } from "node:fs";

/** Answers of one call with one status: more say nothing new. */
const EACH_MAX = 20;
/** The recording cuts longer answers off, such as that to 10,000 renewals. */
const BYTES_MAX = 1 << 20;
/** Fewer would mean that the recording is broken, not that the node is right. */
const KINDS_MIN = 30;

const [documentPath, answersPath, into] = process.argv.slice(2);
const { paths } = JSON.parse(readFileSync(documentPath, "utf8"));
const { log } = JSON.parse(readFileSync(answersPath, "utf8"));

// `/locks/{resource}` also matches where a longer path is meant, so a path without parameters goes first.
const templates = Object.keys(paths)
  .map((path) => ({ path, pattern: new RegExp(`^${path.replace(/\{[^}]+\}/g, "[^/]+")}$`) }))
  .sort((a, b) => Number(a.path.includes("{")) - Number(b.path.includes("{")));

const kinds = new Map();
for (const { request, response } of log.entries) {
  const pathname = request.url.replace(/^https?:\/\/[^/]+/, "").replace(/[?#].*$/s, "");
  const path = templates.find(({ pattern }) => pattern.test(pathname))?.path;
  const method = request.method.toLowerCase();
  const answers = paths[path]?.[method]?.responses;
  const status = answers?.[response.status] ? `${response.status}` : "default";
  const type = response.content.mimeType.split(";")[0];
  if (!answers?.[status]?.content?.[type] || !type.endsWith("json")) continue;
  const key = [path, method, "responses", status, "content", type].map((name) => JSON.stringify(name)).join("][");
  const bodies = kinds.get(key) ?? new Set();
  const { text, encoding, size } = response.content;
  if (text && size <= BYTES_MAX && bodies.size < EACH_MAX) bodies.add(encoding === "base64" ? Buffer.from(text, "base64").toString() : text);
  kinds.set(key, bodies);
}
if (kinds.size < KINDS_MIN) throw new Error(`answers of ${kinds.size} kinds: expected ${KINDS_MIN} at least`);

const lines = [...kinds].map(([key, bodies], number) => {
  // A status in the document is a text, and a number in the types.
  const type = key.replace(/\["?(\d{3})"?\]/, "[$1]");
  return `export const answers${number}: paths[${type}][] = [\n${[...bodies].join(",\n")}\n];\n`;
});
writeFileSync(into, `import type { paths } from "./api.js";\n\n${lines.join("\n")}`);
console.log(`openapi: answers of ${kinds.size} kinds have the types of the document`);
