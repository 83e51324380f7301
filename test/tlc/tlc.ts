/** Runs TLC on one model, in a directory that the TLA+ tools can open again. */
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export interface TlcModel {
  readonly module: string
  /** The name of the temporal formula. Default `Spec`. */
  readonly specification?: string
  /** TLA+ expressions. `None`, and `m1`, `m2` and so on, are model values. */
  readonly constants: Readonly<Record<string, string | number>>
  readonly invariants: readonly string[]
  readonly properties?: readonly string[]
  readonly view?: string
  readonly symmetry?: string
  /** Random behaviours instead of an exhaustive search. */
  readonly simulation?: { readonly behaviours: number; readonly depth: number }
}

export interface TlcResult {
  /** The invariant or property that does not hold. */
  readonly violated: string | undefined
  /** The length of its counterexample. */
  readonly steps: number
  /** Distinct ones, or all that a simulation has visited. */
  readonly states: number
}

const sources = fileURLToPath(new URL('../../harness/spec/tla', import.meta.url))

/** Leaves `TlcModel.tla`, `TlcModel.cfg` and `tlc.log` in `directory`. @throws Error if TLC itself fails */
export async function runTlc(jar: string, model: TlcModel, directory: string): Promise<TlcResult> {
  // TLC looks up a statistics host at each start, unless this file in its home directory opts out.
  mkdirSync(`${directory}/.tlaplus`, { recursive: true })
  writeFileSync(`${directory}/.tlaplus/esc.txt`, 'NO_STATISTICS\n')
  cpSync(sources, directory, { recursive: true })
  writeFileSync(`${directory}/Model.tla`, moduleOf(model))
  writeFileSync(`${directory}/Model.cfg`, configurationOf(model))
  const { simulation } = model
  const args = [
    // Most runs are too short for the optimizing compiler. Some operators recurse over a whole trace.
    ...['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xss64m', '-Duser.language=en', '-cp', jar],
    ...['-Duser.home=.', 'tlc2.TLC', '-deadlock', '-workers', '1', '-metadir', 'states'],
    ...(simulation ? ['-simulate', `num=${simulation.behaviours}`, '-depth', `${simulation.depth}`] : []),
    'Model',
  ]
  const output = await new Promise<string>((resolve) => {
    execFile('java', args, { cwd: directory, maxBuffer: 2 ** 30 }, (error, stdout, stderr) =>
      resolve(`${stdout}${stderr}${stdout === '' ? error?.message : ''}`),
    )
  })
  writeFileSync(`${directory}/tlc.log`, output)
  rmSync(`${directory}/states`, { recursive: true, force: true })
  const result = resultOf(output, model)
  if (result === undefined) throw new Error(`TLC has failed; see ${directory}/tlc.log`)
  return result
}

/** Undefined if TLC did not reach a verdict. */
export function resultOf(
  output: string,
  { properties = [] }: Pick<TlcModel, 'properties'>,
): TlcResult | undefined {
  const named = /^Error: (?:Invariant|Action property|Temporal property) (\w+) (?:is|was) violated/m.exec(
    output,
  )
  const isTemporal = /^Error: Temporal properties .*were violated/m.test(output)
  const violated = named?.[1] ?? (isTemporal ? properties.join(' or ') : undefined)
  const counts = [
    ...output.matchAll(/^\d+ states generated, (\d+) distinct|^The number of states generated: (\d+)/gm),
  ]
  const [, distinct, generated] = counts.at(-1) ?? []
  const states = Number(distinct ?? generated)
  if (Number.isNaN(states) || (violated === undefined && /^Error:/m.test(output))) return undefined
  return { violated, states, steps: output.match(/^State \d+: </gm)?.length ?? 0 }
}

/**
 * Returns the members that the model's constants name. A trace uses a new name for each added member, so
 * there is no fixed list.
 */
export function modelMembersOf({ constants }: Pick<TlcModel, 'constants'>): readonly string[] {
  return [
    ...new Set([
      'm1',
      ...(Object.values(constants)
        .join()
        .match(/\bm\d+\b/g) ?? []),
    ]),
  ]
}

function moduleOf({ module, constants }: TlcModel): string {
  const definitions = Object.entries(constants).map(([name, value]) => `The${name} == ${value}`)
  return [
    '---- MODULE Model ----',
    `EXTENDS ${module}`,
    `CONSTANTS ${modelMembersOf({ constants }).join(', ')}`,
    ...definitions,
    '====\n',
  ].join('\n')
}

function configurationOf(model: TlcModel): string {
  const hasNone = /^(Raft|Election)/.test(model.module)
  const lines = [
    `SPECIFICATION ${model.specification ?? 'Spec'}`,
    ...[...(hasNone ? ['None'] : []), ...modelMembersOf(model)].map((name) => `CONSTANT ${name} = ${name}`),
    ...Object.keys(model.constants).map((name) => `CONSTANT ${name} <- The${name}`),
    ...model.invariants.map((name) => `INVARIANT ${name}`),
    ...(model.properties ?? []).map((name) => `PROPERTY ${name}`),
    ...(model.view ? [`VIEW ${model.view}`] : []),
    ...(model.symmetry ? [`SYMMETRY ${model.symmetry}`] : []),
  ]
  return `${lines.join('\n')}\n`
}
