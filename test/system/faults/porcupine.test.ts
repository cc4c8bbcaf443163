import { expect } from 'chai';
import { History, verdictOf, expectLinearizable, type Operation } from './support/history.js';
import { runPorcupine, porcupineMissing } from './support/porcupine.js';
import { itUnless } from '../../support/skipping.js';

const MISSING = porcupineMissing();

/** A compact operation. A get of `null` found no value, and an operation without `end` is open. */
type CompactOperation = readonly [
  client: number,
  op: 'put' | 'get',
  value: string | null,
  call: number,
  end?: number,
];

function expand(compact: readonly CompactOperation[], key = 'k'): Operation[] {
  return compact.map(([client, op, value, call, end]) => ({
    client,
    op,
    key,
    value: value ?? '',
    found: op === 'get' && value !== null,
    call,
    ...(end !== undefined && { return: end }),
  }));
}

function history(...operations: readonly Operation[]): History {
  const made = new History();
  for (const operation of operations) made.add(operation);
  return made;
}

const GOOD: Readonly<Record<string, readonly CompactOperation[]>> = {
  'an empty history': [],
  'sequential operations': [
    [0, 'get', null, 1, 2],
    [0, 'put', 'a', 3, 4],
    [1, 'get', 'a', 5, 6],
  ],
  'gets concurrent with a put that return the old and then the new value': [
    [0, 'put', 'a', 1, 2],
    [0, 'put', 'b', 3, 9],
    [1, 'get', 'a', 4, 5],
    [1, 'get', 'b', 6, 7],
  ],
  'an open put that never takes effect': [
    [0, 'put', 'a', 1, 2],
    [1, 'put', 'b', 3],
    [0, 'get', 'a', 4, 5],
  ],
  'an open put that takes effect late': [
    [0, 'put', 'a', 1, 2],
    [1, 'put', 'b', 3],
    [0, 'get', 'a', 4, 5],
    [0, 'get', 'b', 6, 7],
  ],
  'an open get': [
    [0, 'put', 'a', 1, 2],
    [1, 'get', null, 3],
  ],
};

const BAD: Readonly<Record<string, readonly CompactOperation[]>> = {
  'a stale read': [
    [0, 'put', 'a', 1, 2],
    [0, 'put', 'b', 3, 4],
    [1, 'get', 'a', 5, 6],
  ],
  'a lost write': [
    [0, 'put', 'a', 1, 2],
    [1, 'get', null, 3, 4],
  ],
  'a put that takes effect twice': [
    [0, 'put', 'a', 1, 2],
    [0, 'put', 'b', 3, 4],
    [1, 'get', 'b', 5, 6],
    [1, 'get', 'a', 7, 8],
  ],
  'an open put that takes effect twice': [
    [0, 'put', 'a', 1],
    [1, 'get', 'a', 2, 3],
    [1, 'put', 'b', 4, 5],
    [1, 'get', 'b', 6, 7],
    [1, 'get', 'a', 8, 9],
  ],
  'a read of a value that was never written': [[0, 'get', 'x', 1, 2]],
  'a read before the write': [
    [0, 'get', 'a', 1, 2],
    [1, 'put', 'a', 3],
  ],
  'two readers that disagree on the order of writes': [
    [0, 'put', 'a', 1, 10],
    [1, 'put', 'b', 1, 10],
    [2, 'get', 'a', 11, 12],
    [3, 'get', 'b', 13, 14],
  ],
};

describe('faults: the linearizability checker', function () {
  const checked = itUnless(MISSING);

  for (const [description, compact] of Object.entries(GOOD)) {
    checked(`accepts ${description}`, async () => {
      const verdict = await verdictOf(history(...expand(compact)));
      const open = compact.filter(([, , , , end]) => end === undefined).length;
      expect(verdict).to.deep.include({ verdict: 'linearizable', operations: compact.length, open });
      await expectLinearizable(history(...expand(compact)));
    });
  }

  for (const [description, compact] of Object.entries(BAD)) {
    checked(`rejects ${description}, and names the key`, async () => {
      const good = expand(GOOD['sequential operations']!, 'innocent');
      const bad = history(...good, ...expand(compact, 'guilty'));
      expect(await verdictOf(bad)).to.deep.include({
        verdict: 'not linearizable',
        keys: 2,
        illegal: ['guilty'],
        unknown: [],
      });
      const error = await expectLinearizable(bad).then(
        () => undefined,
        (reason: unknown) => String(reason),
      );
      expect(error).to.contain('not linearizable').and.contain('guilty').and.not.contain('innocent');
    });
  }

  checked('returns the verdict unknown when it times out', async () => {
    const lines = expand(GOOD['sequential operations']!).map((operation) => JSON.stringify(operation));
    expect(await runPorcupine(lines, 0)).to.deep.include({ verdict: 'unknown', unknown: ['k'], illegal: [] });
  });

  checked('exits with code 2 and the line number for an invalid history', async () => {
    for (const line of [
      '{"op":"put"}',
      '{"op":"cut","key":"k","call":1}',
      'x',
      '{"op":"get","call":2,"return":1}',
    ]) {
      const error = await runPorcupine([line]).then(
        () => undefined,
        (reason: unknown) => String(reason),
      );
      expect(error, line).to.contain('exited with 2').and.contain('line 1');
    }
  });

  checked('checks a recorded history with completed, open and refused operations', async () => {
    const recorded = new History();
    recorded.put(0, 'k', 'a').returned();
    recorded.get(1, 'k').returned('a');
    recorded.put(1, 'k', 'never').refused();
    recorded.put(0, 'k', 'open');
    recorded.get(1, 'other').returned();
    expect(await verdictOf(recorded)).to.deep.include({
      verdict: 'linearizable',
      operations: 4,
      open: 1,
      keys: 2,
    });
    recorded.get(1, 'k').returned('never');
    expect(await verdictOf(recorded)).to.deep.include({ verdict: 'not linearizable', illegal: ['k'] });
  });
});
