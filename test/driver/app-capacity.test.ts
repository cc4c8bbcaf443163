import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import type { Event } from '../../src/core/types/event.js';
import { AppCapacity, INITIAL_WINDOW, WindowEstimate } from '../../src/driver/app-capacity.js';
import { ask, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

function windowAfter(...runs: (readonly [responses: number, each_ms: number])[]): number {
  const estimate = new WindowEstimate(1000);
  for (const [responses, each_ms] of runs) for (let i = 0; i < responses; i++) estimate.add(1, each_ms);
  return estimate.window;
}

/** A single node with a virtual clock. */
class Measured {
  readonly one = new OneAgent(0, 1, { has_app: true }).step({ type: 'start' }).timer('election');
  now_ms = 0;
  readonly #capacity = new AppCapacity(this.one.state, () => this.now_ms);
  #no = 0;

  constructor() {
    this.step({ type: 'app-attached', first: entry(0), reads: true });
    this.one.client(1, hello());
  }

  step(event: Event): void {
    this.#capacity.observe(event);
    this.one.step(event);
    this.poll();
  }

  poll(): void {
    const window = this.#capacity.poll();
    if (window !== undefined) this.one.step({ type: 'app-window', window });
  }

  write(disk_ms: number, app_ms: number): void {
    this.one.fast_disk = false;
    this.one.client(1, ask(++this.#no, 'put'));
    this.poll();
    this.now_ms += disk_ms;
    this.one.fast_disk = true;
    this.one.durable();
    this.poll();
    this.now_ms += app_ms;
    this.step({ type: 'app-response', entry: this.one.state.clients.answers.answered, value: '' });
  }

  read(app_ms: number): void {
    this.one.client(1, { ...ask(++this.#no, 'get'), read: true });
    this.poll();
    this.now_ms += app_ms;
    const [ticket] = this.one.state.clients.reads.submitted.keys();
    this.step({ type: 'read-answered', ticket: ticket!, value: '' });
  }
}

describe('the window of an application', () => {
  it('holds a second of its work', () => {
    expect(windowAfter([100, 50])).to.equal(20);
    expect(windowAfter([2000, 5])).to.equal(200);
  });

  it('has bounds', () => {
    expect(windowAfter([3, 4000])).to.equal(2);
    expect(windowAfter([20_000, 0])).to.equal(4096);
  });

  it('at most doubles with each window of responses', () => {
    expect(windowAfter([INITIAL_WINDOW - 1, 0.1])).to.equal(INITIAL_WINDOW);
    expect(windowAfter([INITIAL_WINDOW, 0.1])).to.equal(2 * INITIAL_WINDOW);
  });

  it('shrinks within about a second when the requests become expensive', () => {
    expect(windowAfter([20_000, 0.1], [22, 50])).to.equal(20);
  });

  it('grows for an application that commits any number of writes every 600 ms', () => {
    const estimate = new WindowEstimate(1000);
    for (let group = 0; group < 6; group++) {
      const { window } = estimate;
      for (let i = 0; i < window; i++) estimate.add(1, i === 0 ? 600 : 0);
    }
    expect(estimate.window).to.be.above(300);
  });

  it('ignores idle time and a slow disk', () => {
    const node = new Measured();
    for (let i = 0; i < 400; i++) {
      node.now_ms += 10_000;
      node.write(2_000, 10);
    }
    expect(node.one.state.clients.answers.window?.writes).to.equal(100);
  });

  it('is not widened for writes by cheap reads', () => {
    const node = new Measured();
    for (let i = 0; i < 100; i++) {
      node.write(0, 50);
      for (let j = 0; j < 10; j++) node.read(0.1);
    }
    expect(node.one.state.clients.answers.window).to.deep.equal({ writes: 20, reads: 512 });
  });

  it('closes once the application has been silent for a request timeout', () => {
    const node = new Measured();
    node.one.client(1, ask(1, 'put'));
    node.poll();
    node.now_ms += 4_999;
    node.poll();
    expect(node.one.state.clients.answers.window?.writes).to.equal(INITIAL_WINDOW);
    node.now_ms += 1;
    node.poll();
    expect(node.one.state.clients.answers.window).to.deep.equal({ writes: 2, reads: INITIAL_WINDOW });
  });
});
