/** Everything that `npm run spec` checks, each with the result that it must have. */
import { type TlcScope, scopes, withRulesOff } from './scopes.ts'
import { runTlc } from './tlc.ts'
import { checkPlanted, checkProcesses, checkSeed, type TraceVerdict } from './traces.ts'

export interface Check {
  /** Also a relative path. */
  readonly name: string
  readonly run: (jar: string, directory: string) => Promise<TlcCheckResult>
}

export interface TlcCheckResult {
  readonly isExpected: boolean
  /** States of a search, or steps of a counterexample or trace. */
  readonly size: number
  readonly result: string
}

const seedCount = 10

/**
 * The bugs of `test/planted` that TLC must reject. The other bugs change only things that the specification
 * omits, such as a timeout.
 */
const plantedBugs = [
  'a-vote-counts-for-every-voter',
  'a-voter-ignores-the-candidates-log',
  'a-vote-is-sent-before-the-sync',
  'a-vote-request-is-sent-before-the-sync',
  'an-acknowledgement-is-sent-before-the-sync',
  'the-leader-counts-itself-before-its-sync',
  'a-leader-reads-without-a-quorum',
  'a-new-leader-reads-before-it-commits',
]

export const checks: readonly Check[] = [
  ...scopes.flatMap((scope) => [holds(scope), ...scope.shows.map((rule) => fails(scope, rule))]),
  ...Array.from({ length: seedCount }, (_, index) =>
    trace(`trace/seed-${index + 1}`, true, (jar, directory) => checkSeed(jar, index + 1, directory)),
  ),
  trace('trace/processes', true, checkProcesses),
  ...plantedBugs.map((name) =>
    trace(`planted/${name}`, false, (jar, directory) => checkPlanted(jar, name, directory)),
  ),
]

function holds(scope: TlcScope): Check {
  return {
    name: `scope/${scope.name}`,
    run: async (jar, directory) => {
      const { violated, states } = await runTlc(jar, withRulesOff(scope, []), directory)
      const result = violated === undefined ? `holds: ${scope.bounds}` : `violates ${violated}`
      return { isExpected: violated === undefined, size: states, result }
    },
  }
}

function fails(scope: TlcScope, rule: string): Check {
  return {
    name: `without/${rule}`,
    run: async (jar, directory) => {
      const { violated, steps } = await runTlc(jar, withRulesOff(scope, [rule]), directory)
      const result = `${violated === undefined ? 'holds' : `violates ${violated}`} in ${scope.name}`
      return { isExpected: violated !== undefined, size: steps, result }
    },
  }
}

function trace(
  name: string,
  isValid: boolean,
  check: (jar: string, directory: string) => Promise<TraceVerdict>,
): Check {
  return {
    name,
    run: async (jar, directory) => {
      const { steps, rejection } = await check(jar, directory)
      const result = rejection === undefined ? 'accepted' : `rejected at ${rejection}`
      return { isExpected: steps > 0 && isValid === (rejection === undefined), size: steps, result }
    },
  }
}
