import { NO_OP, NO_REQUEST, type Decree } from '../../src/core/types/decree.js';
import type { PeerMessage } from '../../src/core/types/message.js';
import * as make from './make.js';

/**
 * Builds an arbitrary agent message, even one that no correct agent would send. Returns undefined for other
 * types.
 */
export function forged(
  type: string,
  given: Record<string, string>,
  from: number,
  agents: number,
): PeerMessage | undefined {
  const n = (key: string, otherwise = 0): number =>
    given[key] === undefined ? otherwise : Number(given[key]);
  const what: Decree =
    given['value'] === undefined
      ? NO_OP
      : { ...NO_REQUEST, id: n('id', 65537) as never, no: n('no', 1) as never, value: given['value'] };
  switch (type) {
    case 'Prepare':
      return make.prepare(n('entry'), n('round'));
    case 'Promise': {
      const roundvalue = given['at'] === undefined ? make.NOTHING : make.accepted_at(n('at'), what);
      return make.promise(n('entry'), n('round'), {
        roundvalue,
        length: n('length'),
        committed: n('committed'),
      });
    }
    case 'Nack':
      return make.nack(n('round'), n('promised'), make.addresses(agents)[n('leader', -1)]);
    case 'AcceptRequest':
      return make.acceptRequest(n('entry'), n('round'), what, n('committed'));
    case 'Accepted':
      return make.accepted(n('entry'), n('round'), what);
    case 'Heartbeat':
      return make.heartbeat(n('leader', from), n('round'), n('committed'));
    default:
      return undefined;
  }
}
