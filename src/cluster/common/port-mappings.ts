/**
 * Matches the `--front` flags of two nodes (docs/proxy.md, "Several ports").
 *
 * The position of a flag does not identify it, because an operator can reorder, add or remove flags on one node at a
 * time. The port numbers alone do not either, because nodes on one machine need different ones.
 */

/** One `--front` flag. */
export interface PortMapping {
  readonly proxy_port: number;
  readonly program_port: number;
  /** Whether the proxy listens only on a loopback address. */
  readonly is_loopback: boolean;
}

type Mappings = readonly PortMapping[];

/** Returns, for each of `own`, the index in `primary` that leads to the same service; undefined if none does. */
export function matchMappings(own: Mappings, primary: Mappings): (number | undefined)[] {
  const has_common_port = own.some(
    (one) =>
      indexBy('program_port', one, primary) !== undefined ||
      indexBy('proxy_port', one, primary) !== undefined,
  );
  const is_subset = hasProgramPorts(own, primary) || hasProgramPorts(primary, own);
  const is_single = own.length === 1 && primary.length === 1;
  return own.map((one, position) => {
    if (primary[position]?.program_port === one.program_port) return position;
    const exact = indexBy('program_port', one, primary);
    if (exact !== undefined) {
      // With the program ports 8001 and 8002 here and 8000 and 8001 there, the common number is a coincidence.
      const is_confirmed = is_subset || primary[exact]?.proxy_port === one.proxy_port;
      return is_confirmed ? exact : undefined;
    }
    const inferred = has_common_port ? indexBy('proxy_port', one, primary) : position;
    const other = inferred === undefined ? undefined : primary[inferred];
    // A program port that another flag of this node names is another service.
    if (other === undefined || indexBy('program_port', other, own) !== undefined) return undefined;
    const would_expose = other.is_loopback && !one.is_loopback && !is_single;
    return would_expose ? undefined : inferred;
  });
}

function hasProgramPorts(all: Mappings, some: Mappings): boolean {
  return some.every((one) => indexBy('program_port', one, all) !== undefined);
}

function indexBy(port: 'proxy_port' | 'program_port', one: PortMapping, all: Mappings): number | undefined {
  const index = all.findIndex((other) => other[port] === one[port]);
  return index < 0 ? undefined : index;
}

export function formatMappings(mappings: Mappings): string {
  return mappings.map(({ proxy_port, program_port }) => `${proxy_port}=${program_port}`).join(' ');
}
