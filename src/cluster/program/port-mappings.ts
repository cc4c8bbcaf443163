/**
 * Matches the `--front` flags of two nodes (docs/reference/proxy.md, "Several ports").
 *
 * The position of a flag does not identify it, because an operator can reorder, add or remove flags on one
 * node at a time. The port numbers alone do not either, because nodes on one machine need different ones.
 */

/** One `--front` flag. */
export interface PortMapping {
  readonly proxy_port: number;
  readonly program_port: number;
  /** Whether the proxy listens only on a loopback address. */
  readonly is_loopback: boolean;
}

type Mappings = readonly PortMapping[];

/**
 * Returns, for each of `own`, the index in `primary` that leads to the same service; undefined if none does.
 */
export function matchMappings(own: Mappings, primary: Mappings): (number | undefined)[] {
  const by_program_port = namesServices('program_port', own, primary);
  const by_proxy_port = namesServices('proxy_port', own, primary);
  // As on one machine: no number suggests any other order.
  const by_position = own.every(
    (one, position) =>
      indexBy('proxy_port', one, primary) === undefined &&
      (indexBy('program_port', one, primary) ?? position) === position,
  );
  const is_single = own.length === 1 && primary.length === 1;

  return own.map((one, position) => {
    if (primary[position]?.program_port === one.program_port) return position;
    const same_proxy = indexBy('proxy_port', one, primary);
    if (same_proxy !== undefined && primary[same_proxy]?.program_port === one.program_port) return same_proxy;
    if (by_program_port) {
      const is_contradicted = by_proxy_port && same_proxy !== undefined;
      return is_contradicted ? undefined : indexBy('program_port', one, primary);
    }
    if (!by_proxy_port && !by_position) return undefined;
    const inferred = by_proxy_port ? same_proxy : position;
    const other = inferred === undefined ? undefined : primary[inferred];
    if (other === undefined) return undefined;
    const would_expose = other.is_loopback && !one.is_loopback && !is_single;
    return would_expose ? undefined : inferred;
  });
}

/**
 * Whether one node has all of the other's ports of this kind. If they share only some, such as 8001 and 8002
 * here and 8000 and 8001 there, the common number may be a coincidence.
 */
function namesServices(port: 'proxy_port' | 'program_port', own: Mappings, primary: Mappings): boolean {
  const hasAll = (all: Mappings, some: Mappings): boolean =>
    some.every((one) => indexBy(port, one, all) !== undefined);
  return hasAll(own, primary) || hasAll(primary, own);
}

function indexBy(port: 'proxy_port' | 'program_port', one: PortMapping, all: Mappings): number | undefined {
  const index = all.findIndex((other) => other[port] === one[port]);
  return index < 0 ? undefined : index;
}

export function formatMappings(mappings: Mappings): string {
  return mappings.map(({ proxy_port, program_port }) => `${proxy_port}=${program_port}`).join(' ');
}
