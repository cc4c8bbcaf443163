import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'chai';
import { encodeMessage } from '../../../src/wire/codec/encode.js';
import { excerptsFor } from '../../../tools/lab/excerpts.js';
import { Laboratory } from '../../../tools/lab/laboratory.js';
import { labelled, type Prediction } from '../../../tools/lab/lesson.js';
import { addressOf } from '../../../tools/lab/make.js';
import { parseScenarioFile } from '../../../tools/lab/scenario-file.js';
import { Scenario } from '../../../tools/lab/scenario.js';
import { wireJson } from '../../../tools/lab/wire-json.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { PROJECT } from '../../support/project.js';

const LESSONS = 'tools/lab/page/lessons';

const read = (file: string): string => readFileSync(`${PROJECT}${file}`, 'utf8');

function textsIn(directory: string): string[] {
  const files = readdirSync(`${PROJECT}${directory}`).filter((file) => file.endsWith('.txt'));
  return files.map((file) => read(`${directory}/${file}`));
}

/** Plays a lesson, and returns the prediction at each of its Outcome paragraphs. */
function predictionsOf(text: string): Prediction[] {
  const lab = new Laboratory(text);
  const predictions: Prediction[] = [];
  while (!lab.isOver) {
    lab.forward();
    if (labelled(lab.prose, 'Outcome').length > 0) predictions.push(lab.prediction!);
  }
  return predictions;
}

describe('laboratory: lessons', () => {
  itWithMutants('each has a question, and predictions that the transcript decides', () => {
    for (const text of textsIn(LESSONS)) {
      const { steps } = parseScenarioFile(text);
      const questions = labelled(steps[0]?.prose ?? '', 'Question');
      expect(questions, text).to.have.length(1);
      const asked = steps.flatMap(({ prose }) => labelled(prose, 'Predict'));
      const predictions = predictionsOf(text);
      expect(asked, questions[0]).to.not.be.empty;
      expect(predictions, questions[0]).to.have.length(asked.length);
      for (const { choices, outcome } of predictions) {
        const proven = choices.filter(({ evidence }) => evidence === outcome?.evidence);
        expect(choices.length, questions[0]).to.be.within(2, 3);
        expect(proven, questions[0]).to.have.length(1);
        expect(outcome?.evidence, questions[0]).to.be.a('string');
      }
    }
  });

  itWithMutants('refutes every choice except the one that the core proves', () => {
    for (const { choices, outcome } of textsIn(LESSONS).flatMap(predictionsOf)) {
      expect(choices.filter(({ refutation }) => refutation === undefined)).to.deep.equal([outcome]);
    }
  });

  itWithMutants('takes the outcome of a prediction from the core', () => {
    const outcomeIn = (text: string): string | undefined => predictionsOf(text)[0]?.outcome?.text;
    const text = read(`${LESSONS}/most-votes.txt`);
    expect(outcomeIn(text)).to.include('adopts "a"');
    const up_to_outcome = text.slice(0, text.indexOf('\n> ', text.indexOf('# Outcome:')));
    expect(outcomeIn(up_to_outcome.replace(/^> mistake .*$/m, ''))).to.include('adopts "b"');
  });

  it('steps from one text to the next, with the same captions in both directions', () => {
    const lab = new Laboratory(read(`${LESSONS}/failover.txt`));
    lab.goTo(0);
    const seen = (): string => JSON.stringify([lab.at, lab.prose, lab.messages, lab.lost, lab.before]);
    const screens = [seen()];
    while (!lab.isOver) {
      const { prose } = lab;
      lab.forward();
      expect(lab.prose).to.not.equal(prose);
      screens.push(seen());
    }
    for (const screen of screens.reverse()) {
      expect(seen()).to.equal(screen);
      lab.back();
    }
  });

  it('returns to the same step of a lesson after an experiment', () => {
    const lab = new Laboratory(read(`${LESSONS}/failover.txt`));
    lab.goTo(lab.stops[4] ?? 0);
    const { at, prose, messages } = lab;
    lab.do('crash 2');
    expect([lab.isLesson, lab.messages]).to.deep.equal([false, ['Node 2 is down.']]);
    lab.returnToScript();
    expect([lab.isLesson, lab.at, lab.prose, lab.messages]).to.deep.equal([true, at, prose, messages]);
  });

  it('names a link whose target does not exist', () => {
    for (const link of ['docs/design/paxos.md#absent', 'src/core/agent.ts#absent']) {
      expect(() => excerptsFor([`# See: ${link}`], read)).to.throw('has no "absent"');
    }
  });

  itWithMutants('shows every message of the lessons and scenarios as the encoder writes it', () => {
    const types = new Set<number>();
    for (const text of [...textsIn(LESSONS), ...textsIn('test/tools/scenarios')]) {
      const scenario = new Scenario();
      for (const { command } of parseScenarioFile(text).steps) {
        scenario.run(command);
        for (const one of scenario.passed) {
          const { message } = one.kind === 'arrived' ? one.sent : one;
          const from = one.kind === 'asked' ? undefined : addressOf(0);
          expect(wireJson(message, from)).to.equal(encodeMessage(message, from));
          types.add(message.type);
        }
      }
    }
    expect(types.size).to.be.above(10);
  });
});

await loadMutantTests(import.meta.url);
