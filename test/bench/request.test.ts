import { expect } from 'chai';
import { EventKind, type TraceEvent } from '../../bench/request/trace-events.js';
import { drawTimeline } from '../../bench/request/timeline.js';
import { traces, typical, type Trace } from '../../bench/request/trace.js';
import { MessageType } from '../../src/core/types/message.js';

/** What the processes note becomes the way of each request. */

const note = (what: EventKind, at_us: number, type: number = MessageType.Empty, key = 0): TraceEvent => ({
  what,
  at_us,
  type,
  key,
});

/** Request `no`, asked at `us`, with every step a multiple of ten later; the first follower answers first. */
function noted(
  no: number,
  us: number,
): { leader: TraceEvent[]; followers: TraceEvent[][]; app: TraceEvent[] } {
  return {
    leader: [
      note(EventKind.In, us + 10, MessageType.ClientRequest, no),
      note(EventKind.Out, us + 20, MessageType.AcceptRequest, no),
      note(EventKind.Out, us + 21, MessageType.AcceptRequest, no),
      note(EventKind.Flush, us + 25),
      note(EventKind.In, us + 80, MessageType.Accepted, no),
      note(EventKind.Flushed, us + 90),
      note(EventKind.Out, us + 100, MessageType.LogResponse, no),
      note(EventKind.In, us + 105, MessageType.Accepted, no),
      note(EventKind.In, us + 130, MessageType.AppResponse, no),
      note(EventKind.Out, us + 140, MessageType.ClientResponse, no),
    ],
    followers: [0, 22].map((later) => [
      note(EventKind.In, us + later + 30, MessageType.AcceptRequest, no),
      note(EventKind.Flush, us + later + 40),
      note(EventKind.Flushed, us + later + 60),
      note(EventKind.Out, us + later + 70, MessageType.Accepted, no),
    ]),
    app: [
      note(EventKind.In, us + 110, MessageType.LogResponse, no),
      note(EventKind.Out, us + 120, MessageType.AppResponse, no),
    ],
  };
}

const WAY: Trace = {
  leader_reads: 10,
  leader_asks: 20,
  own_flush: 25,
  own_flushed: 90,
  follower_reads: 30,
  follower_flush: 40,
  follower_flushed: 60,
  follower_answers: 70,
  leader_receives: 80,
  decided: 90,
  app_asked: 100,
  app_reads: 110,
  app_answers: 120,
  leader_receives_app: 130,
  leader_answers: 140,
  answered: 150,
};

describe('the way of a request', () => {
  it('is put together from what the processes have noted', () => {
    // Of an earlier session with the same numbers, of two requests, and of one whose notes are incomplete.
    const [old, first, second] = [noted(1, 100), noted(1, 1000), noted(2, 1150)];
    const notes = {
      leader: [...old.leader, ...first.leader, ...second.leader],
      followers: [0, 1].map((i) => [old, first, second].flatMap(({ followers }) => followers[i] ?? [])),
      app: [...old.app, ...first.app, ...second.app],
    };
    const asked = [1, 2, 3].map((no) => ({ no, asked_us: 850 + 150 * no, answered_us: 1000 + 150 * no }));
    expect(traces(asked, notes, false)).to.deep.equal([WAY, WAY]);
  });

  it('goes through a probe for a read, and through no flush', () => {
    const { leader, followers, app } = noted(7, 1000);
    const probe = (notes: readonly TraceEvent[]): TraceEvent[] =>
      notes
        .filter(({ type }) => type !== MessageType.Empty)
        .map((each) => {
          if (each.type === MessageType.AcceptRequest) return { ...each, type: MessageType.Prepare, key: 99 };
          return each.type === MessageType.Accepted ? { ...each, type: MessageType.Promise, key: 99 } : each;
        });
    const notes = { leader: probe(leader), followers: followers.map(probe), app };
    const asked = [{ no: 7, asked_us: 1000, answered_us: 1150 }];
    const none = { own_flush: 20, own_flushed: 20, follower_flush: 70, follower_flushed: 70, decided: 80 };
    expect(traces(asked, notes, true)).to.deep.equal([{ ...WAY, ...none }]);
    const early = leader.map((each) =>
      each.type === MessageType.ClientResponse ? { ...each, at_us: 1075 } : each,
    );
    expect(traces(asked, { ...notes, leader: probe(early) }, true), 'before that probe').to.deep.equal([]);
  });

  it('of a read is drawn with the application beside the follower', () => {
    const ahead = {
      app_asked: 25,
      app_reads: 35,
      app_answers: 45,
      leader_receives_app: 55,
      leader_answers: 90,
    };
    const none = { own_flush: 20, own_flushed: 20, follower_flush: 70, follower_flushed: 70, decided: 80 };
    expect(`\n${drawTimeline({ ...WAY, ...none, ...ahead, answered: 100 })}\n`).to.equal(`
             0                                                                                 100 µs
leader                █████████████                                                █████████
follower                               ████████████████████████████████████
application                                 █████████
in transit   ░░░░░░░░░         ░░░░░░░░░░░░░         ░░░░░░░░              ░░░░░░░░         ░░░░░░░░░
`);
  });

  it('is typically that of the middle half', () => {
    const taking = (answered: number): Trace => ({ ...WAY, answered });
    expect(typical([900, 160, 150, 170].map(taking))).to.deep.equal({ ...WAY, answered: 165 });
    expect(typical([])).to.equal(undefined);
  });

  it('can be drawn', () => {
    expect(`\n${drawTimeline({ ...WAY, app_answers: 110.1, answered: 176 })}\n`).to.equal(`
             0                                                                                 176 µs
leader            █████                                   █████               █████
its disk                  ▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒
follower                    █████          █████
its disk                         ▒▒▒▒▒▒▒▒▒▒
application                                                         █
in transit   ░░░░░     ░░░░░                    ░░░░░          ░░░░░░░░░░░░░░░     ░░░░░░░░░░░░░░░░░░
`);
  });
});
