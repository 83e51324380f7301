/** The histories of the checker's benchmark, each with its known verdict. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import {
  type Generated,
  generateHistory,
  type HistoryShape,
  subjects,
  withStaleRead,
} from '../../../harness/checkers/generated-history.fixture.ts'
import type { models } from '../../../harness/checkers/models/catalog.ts'
import { parseHistory } from '../../../harness/history/history-file.ts'
import { seededRandom } from '../../../lib/platform/random.ts'

export interface HistorySet {
  readonly label: string
  readonly model: keyof typeof models
  readonly initial?: number
  /** Whether a search can decide it with only the model's `init` and `step`. */
  readonly isSearchable: boolean
  load(): readonly { readonly history: readonly Generated[]; readonly isValid: boolean }[]
}

/** @param root has clones of anishathalye/porcupine and jepsen-io/knossos */
export function historySets(root: string | undefined): readonly HistorySet[] {
  const jepsen = { count: 1000, clients: 5, values: 5, timeouts: 0.1 }
  const crowd = (count: number) => ({ count, clients: 50, timeouts: 0.2 })
  return [
    ...(root === undefined ? [] : publicSets(root)),
    { ...generated('5 clients, 5 values', 'register with cas', jepsen, true), isSearchable: true },
    ...[true, false].flatMap((isValid) => [
      generated('register', 'register', crowd(100_000), isValid),
      generated('register', 'register', crowd(1_000_000), isValid),
      generated('with cas', 'register with cas', crowd(100_000), isValid),
      generated('queue', 'queue', crowd(100_000), isValid),
    ]),
  ]
}

function generated(
  name: string,
  subject: keyof typeof subjects,
  shape: HistoryShape,
  isValid: boolean,
): HistorySet {
  return {
    label: `generated: ${name}, ${shape.count}, ${isValid ? 'valid' : 'invalid'}`,
    model: subject === 'queue' ? subject : 'register',
    isSearchable: false,
    load: () => {
      const history = generateHistory(subjects[subject], seededRandom(1n), shape)
      return [{ history: isValid ? history : withStaleRead(history), isValid }]
    },
  }
}

function publicSets(root: string): readonly HistorySet[] {
  const tests = readFileSync(`${root}/porcupine/porcupine_test.go`, 'utf8')
  const isValid = (name: string): boolean =>
    name.startsWith('etcd_')
      ? tests.includes(`checkJepsen(t, ${Number(name.slice(5, 8))}, true)`)
      : !name.includes('bad')
  const set = (
    label: string,
    model: HistorySet['model'],
    directory: string,
    pattern = /\.edn$/,
  ): HistorySet => ({
    label: `public: ${label}`,
    model,
    isSearchable: true,
    load: () =>
      readdirSync(`${root}/${directory}`, { recursive: true, encoding: 'utf8' })
        .filter((name) => pattern.test(name) && statSync(`${root}/${directory}/${name}`).size > 0)
        .map((name) => ({
          history: parseHistory(readFileSync(`${root}/${directory}/${name}`)).operations,
          isValid: isValid(name),
        })),
  })
  return [
    set('etcd', 'register', 'porcupine/test_data/jepsen', /\.log$/),
    set('key-value, small', 'keyValue', 'porcupine/test_data/kv', /^c(01|10)/),
    set('key-value, 50 clients, valid', 'keyValue', 'porcupine/test_data/kv', /^c50-ok/),
    set('key-value, 50 clients, invalid', 'keyValue', 'porcupine/test_data/kv', /^c50-bad/),
    set('registers of Knossos', 'knossosRegister', 'knossos/data/cas-register'),
    { ...set('multi-register', 'multiRegister', 'knossos/data/multi-register'), initial: 0 },
    set('mutex', 'mutex', 'knossos/data/mutex'),
  ]
}
