/** Runs first in every process that node.sh starts, after Node.js has read its own variables. */
const HIDDEN = 'PAXOSD_HIDDEN_';

// The user's program inherits this environment, so restore the variables that isolate.sh has hidden.
for (const [name, value] of Object.entries(process.env)) {
  if (name.startsWith(HIDDEN)) {
    const [original, ...parts] = value.split('=');
    process.env[original] = parts.join('=');
    Reflect.deleteProperty(process.env, name);
  }
}

// The kernel has executed the dynamic loader. paxosd's own child processes must start through the wrapper.
process.execPath = '/paxosd/lib/paxosd/system/bin/node';
