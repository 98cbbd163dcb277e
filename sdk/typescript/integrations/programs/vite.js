// Bundles a program with vite. Its arguments are the entry, and the bundle's description in JSON.

import { build } from "vite";

const { format, isMinified, directory, file } = JSON.parse(process.argv[3]);
await build({
  ssr: { noExternal: true },
  build: {
    ssr: process.argv[2],
    minify: isMinified,
    outDir: directory,
    rollupOptions: { output: { format, entryFileNames: file } },
  },
});
