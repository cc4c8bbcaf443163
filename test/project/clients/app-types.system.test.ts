import { expect } from 'chai';
import { codeBlocks, readText } from '../docs/markdown.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode } from './fake-node.js';
import { buildJavaExample } from './java.js';
import { describeLanguage, JAVA, LANGUAGES, type Language } from './languages.js';
import { BUILD_TIMEOUT_MS, buildExample, GO } from './native.js';
import { RunningProgram } from './programs.js';

/**
 * Applications written for earlier releases. They use the SDK types in every way that the language allows, so
 * adding a field or replacing a record with a class would break them.
 */

/** Uses unkeyed struct literals, comparisons, map keys and conversions. */
const IN_GO = `
package main

import (
	"fmt"

	"paxosd"
)

type place struct{ ID, No, Entry uint64 }

var (
	_ = paxosd.Answer{"a", 3, 1, 2}
	_ = paxosd.Options{&paxosd.Session{1, 2}, 0, 0, 0, 0, 64, "", true}
	_ = paxosd.Error{paxosd.Definite, "closed", "", paxosd.Asked{1, 2, "a", false, 3}} == paxosd.Error{}
)

var notes = map[paxosd.AppRequest]string{{1, 2, 3}: "the third"}

func handle(value string, request paxosd.AppRequest) (string, error) {
	if request == (paxosd.AppRequest{1, 2, 4}) {
		return "the fourth", nil
	}
	return fmt.Sprint(value, " ", place(request), notes[request]), nil
}

func main() {
	var run func(paxosd.App) = paxosd.RunApp
	run(paxosd.App{handle, handle, nil, nil, 3, ""})
}
`;

/** Uses record components, which a class lacks and which record patterns need. */
const IN_JAVA = `
import java.util.Map;
import java.util.StringJoiner;
import java.util.function.Function;
import paxosd.AppRequest;
import paxosd.Application;

public class Older {
  private static final Map<AppRequest, String> NOTES = Map.of(new AppRequest(1, 2, 3), "the third");

  private static String handle(String value, AppRequest request) throws Exception {
    return request.equals(new AppRequest(1, 2, 4)) ? "the fourth" : value + " " + show(request) + NOTES.get(request);
  }

  private static String show(Record request) throws Exception {
    StringJoiner all = new StringJoiner(" ", "{", "}");
    for (var component : request.getClass().getRecordComponents()) {
      all.add(component.getAccessor().invoke(request).toString());
    }
    return all.toString();
  }

  public static void main(String[] args) {
    Function<Application.Handler, Application> make = Application::of;
    make.apply(Older::handle).reads(Older::handle).from(3).run(args);
  }
}
`;

interface Sdk {
  readonly language: Language;
  /** An application for an earlier release. */
  readonly older: string;
  /** The example of an expiring lock from the language's README. */
  readonly lock: string;
  readonly build: (source: string, directory: string) => [string, ...string[]];
}

const SDKS: readonly Sdk[] = [
  {
    language: LANGUAGES.find(({ name }) => name === GO.name)!,
    older: IN_GO,
    lock: codeBlocks(readText('clients/go/README.md'), 'go')[2]!,
    build: (source, directory) => [buildExample(GO, source, directory)],
  },
  {
    language: JAVA,
    older: IN_JAVA,
    lock: codeBlocks(readText('clients/java/README.md'), 'java')[2]!,
    build: buildJavaExample,
  },
];

describe('compatibility of the application SDK types', () => {
  for (const { language, older, lock, build } of SDKS) {
    describeLanguage(language, () => {
      const directory = useTempDirectory();
      let node: FakeNode;

      beforeEach(async () => {
        node = await FakeNode.start();
      });
      afterEach(async () => {
        await node.stop();
      });

      /** Builds and runs the application, and checks its ClientApp message and its response to each entry. */
      const play = async (source: string, hello: object, exchanges: [entry: object, response: object][]) => {
        const command = build(source, directory());
        const flags = ['-paxos_addr=127.0.0.1', `-paxos_port=${node.port}`];
        const program = new RunningProgram({ ...language, command: () => command }, 'driver', flags);
        const connection = await node.accept();
        expect(await connection.receive()).to.deep.equal({ type: 11 });
        expect(await connection.receive()).to.deep.equal({ type: 13, ...hello });
        for (const [entry, response] of exchanges) {
          connection.send({ type: 12, request: { id: 1, no: 2 }, ...entry });
          expect(await connection.receive()).to.deep.equal({
            type: 14,
            request: { id: 1, no: 2 },
            ...response,
          });
        }
        connection.drop();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '', stderr: '' });
      };

      it('an application written for an earlier release compiles and runs unchanged', async function () {
        this.timeout(BUILD_TIMEOUT_MS);
        await play(older, { entry: 3, reads: true }, [
          [
            { entry: 3, value: 'a' },
            { entry: 3, value: 'a {1 2 3}the third' },
          ],
          [
            { entry: 4, value: 'a', read: true },
            { entry: 4, value: 'the fourth', read: true },
          ],
        ]);
      });

      it('the lock example in the README expires through an alarm', async function () {
        this.timeout(BUILD_TIMEOUT_MS);
        const alarm = [{ value: 'free', at_ms: 11_000 }];
        await play(lock, { later: true }, [
          [
            { entry: 1, value: 'ann', time_ms: 1000 },
            { entry: 1, value: 'ann has it', later: alarm },
          ],
          [
            { entry: 2, value: 'bob', time_ms: 2000 },
            { entry: 2, value: 'ann has it' },
          ],
          [{ entry: 3, value: 'free', time_ms: 11_000, later: true }, { entry: 3 }],
          [
            { entry: 4, value: 'bob', time_ms: 1000 },
            { entry: 4, value: 'bob has it', later: alarm },
          ],
        ]);
      });
    });
  }
});
