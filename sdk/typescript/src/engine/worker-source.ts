// The program of the worker thread, as text.
//
// A bundle has no file of this package from which a thread could start. So in the package, `dev/build.js` replaces this
// text with `worker-main.js` and all that it imports. A bundler or a minifier leaves a string as it is.

export const WORKER_SOURCE: string = `import(${JSON.stringify(new URL("./worker-main.js", import.meta.url))})`;
