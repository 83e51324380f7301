/** Records runs of the real Raft, and has TLC check them against the specification. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { defined } from '../../lib/platform/assert.ts'
import { bugs } from '../planted/bugs.ts'
import { buildMutant } from '../../harness/sim/search/patch.ts'
import { translate } from './steps.ts'
import { runTlc } from './tlc.ts'

export interface TraceVerdict {
  readonly steps: number
  /** The step that the specification does not allow, or the invariant that the run breaks. */
  readonly rejection: string | undefined
}

/** TLC's parser is slow, and each step costs time in proportion to the logs. */
const stepsMax = 5000
/** A planted bug needs a seed in which it matters. */
const seedsMax = 30

export async function checkSeed(jar: string, seed: number, directory: string): Promise<TraceVerdict> {
  return checkTrace(
    jar,
    await record(fileURLToPath(new URL('recorder.js', import.meta.url)), seed),
    directory,
  )
}

/** Returns the verdict on the first seed that TLC rejects, or else on the last one. */
export async function checkPlanted(jar: string, name: string, directory: string): Promise<TraceVerdict> {
  const bug = defined(
    bugs.find((one) => one.name === name),
    `the planted bug ${name}`,
  )
  const build = mkdtempSync(resolve('dist/mutant-'))
  try {
    const recorder = await buildMutant(bug, build, 'test/tlc/recorder.ts')
    for (let seed = 1; ; seed += 1) {
      const verdict = await checkTrace(jar, await record(recorder, seed), directory)
      if (verdict.rejection !== undefined || seed === seedsMax) return verdict
    }
  } finally {
    rmSync(build, { recursive: true })
  }
}

/** Runs `skedia check` on members of its own, which all append to one file. */
export async function checkProcesses(jar: string, directory: string): Promise<TraceVerdict> {
  mkdirSync(directory, { recursive: true })
  const path = resolve(directory, 'trace.jsonl')
  rmSync(path, { force: true })
  const flags = '--target skedia --time 12s --clients 1 --faults kill,pause,partition --base-port 16600'
  await run(['bin/skedia.js', 'check', ...flags.split(' '), '--runs', directory], { SKEDIA_RAFT_TRACE: path })
  return checkTrace(jar, readFileSync(path, 'utf8'), directory)
}

/** `trace` has one event of `raft/driver/trace.ts` on each line. */
export async function checkTrace(jar: string, trace: string, directory: string): Promise<TraceVerdict> {
  const events = trace
    .split('\n')
    .filter((line) => line !== '')
    .flatMap((line) => JSON.parse(line))
  const { steps, model } = translate(events, stepsMax)
  const { violated, states } = await runTlc(jar, model, directory)
  const refused = steps[states - 1]
  return { steps: steps.length, rejection: violated ?? (refused && `step ${states}, ${refused}`) }
}

function record(recorder: string, seed: number): Promise<string> {
  return run([recorder, `${seed}`], {})
}

async function run(args: readonly string[], env: Readonly<Record<string, string>>): Promise<string> {
  const options = { env: { ...process.env, ...env }, maxBuffer: 2 ** 29 }
  return (await promisify(execFile)(process.execPath, args, options)).stdout
}
