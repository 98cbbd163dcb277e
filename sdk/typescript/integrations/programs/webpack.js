// Bundles a program with webpack. Its arguments are the entry, and the bundle's description in JSON.

import { promisify } from "node:util";
import webpack from "webpack";

const { format, isMinified, directory, file } = JSON.parse(process.argv[3]);
const stats = await promisify(webpack)({
  entry: process.argv[2],
  target: "node20",
  mode: isMinified ? "production" : "development",
  experiments: { outputModule: format === "esm" },
  output: { path: directory, filename: file, module: format === "esm" },
});
if (stats.hasErrors() || stats.hasWarnings()) throw new Error(stats.toString());
