/**
 * Stands for `node:http` in the bundles. An `import` of a built-in module evaluates all of its exports, and
 * those of `node:http` include a WebSocket client, which costs each process 6 MiB and a fifth of its
 * start. The exports of a CommonJS module are evaluated only when they are used.
 */
module.exports = process.getBuiltinModule('node:http');
