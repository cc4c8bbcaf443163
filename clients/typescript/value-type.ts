/** Checks the values of callers in JavaScript, where an array would otherwise be logged as an empty value. */

export function isText(value: unknown): boolean {
  return typeof value === 'string' || value instanceof String;
}

export function notText(value: unknown): TypeError {
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  return new TypeError(`a value must be a string, not ${type}; encode it, for example with JSON.stringify`);
}
