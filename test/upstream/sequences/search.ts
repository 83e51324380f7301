/** Sends generated sequences to both servers, and shrinks each one on which they differ. */
import * as fc from 'fast-check'
import { checkProperty, draw } from '../../../lib/faults/run-arbitrary.ts'
import type { SupportedVersion } from '../../../lib/api/features.ts'
import { deepEqual, fieldOf, withValueAt } from '../../../lib/api/meta/json.ts'
import { comparedFeaturesOf, type ServerUnderTest, startSkedia, startUpstreamServer } from '../servers.ts'
import { customSubject } from './custom-subjects.ts'
import { deliberateSequenceDifferences } from './deliberate.ts'
import { changesOf, type ReplyObservation } from './observation.ts'
import { type SequenceStepResult, SequencePlayer } from './player.ts'
import type { RequestSequence } from './sequence.ts'
import { sequencesOf } from './sequences.ts'
import { builtInTargets, sequenceTargetOf } from './targets.ts'

/** A sequence whose last step differs. The values are those at the differing paths; null: absent. */
export interface SequenceDifference extends RequestSequence {
  /** The release that both servers acted as. */
  readonly version?: SupportedVersion
  readonly upstream: Readonly<Record<string, string | null>>
  readonly skedia: Readonly<Record<string, string | null>>
  readonly messages: readonly unknown[]
}

const pathsShownMax = 4
const bookkeeping = /^\.metadata\.(generation|managedFields)/
/** A definition is expensive to install, so sequences share them. */
const sequencesPerSchema = 40

/** A third of the sequences use custom resources. The rest are spread evenly over built-in kinds. */
export async function* findDifferingSequences(
  {
    version,
    seed,
    count,
  }: { readonly version: SupportedVersion; readonly seed: number; readonly count: number },
  onDeliberate: (name: string) => void = () => {},
): AsyncGenerator<SequenceDifference> {
  await using upstream = await startUpstreamServer(version)
  // Use the minor version of the real binary. A change without a feature gate applies in every release that a
  // kube-apiserver emulates.
  const minor = Number(fieldOf((await upstream.send('GET', '/version')).body, 'minor'))
  await using skedia = await startSkedia({ ...comparedFeaturesOf(version), minor })
  await copyDefaultClass(skedia, upstream)
  const players = [new SequencePlayer(upstream), new SequencePlayer(skedia)] as const
  const customs = draw(customSubject, seed, Math.ceil(count / sequencesPerSchema))
  // kube-apiserver delays creates for the first seconds of a definition, so all are installed at the start.
  for (const subject of customs) await players[0].prepare(subject)
  const targets = [...builtInTargets].filter(([, { since = version }]) => since <= version)
  const builtIn = fc
    .constantFrom(...new Set(targets.map(([, { object }]) => object.kind)))
    .chain((kind) =>
      fc.constantFrom(...targets.filter(([, { object }]) => object.kind === kind).map(([name]) => name)),
    )
  const draws = fc.tuple(fc.oneof(builtIn, builtIn, fc.constantFrom(...customs)), fc.integer())
  for (const [subject, ownSeed] of draw(draws, seed, count)) {
    let smallest: SequenceDifference | undefined
    const excuses = new Set<string>()
    const property = fc.property(sequencesOf(subject), async (sequence) => {
      const found = compare(
        sequence,
        smallest ? new Set() : excuses,
        ...(await Promise.all([players[0].play(sequence), players[1].play(sequence)])),
      )
      smallest = found ?? smallest
      return found === undefined
    })
    const result = await checkProperty(property, { seed: ownSeed, numRuns: 1, plugins: [fc.unbiased()] })
    for (const name of excuses) onDeliberate(name)
    if (smallest) yield { ...smallest, version }
    else if (result.failed) throw result.errorInstance
  }
}

/** Only Skedia starts with a default StorageClass. */
async function copyDefaultClass(from: ServerUnderTest, to: ServerUnderTest): Promise<void> {
  const collection = '/apis/storage.k8s.io/v1/storageclasses'
  const { body } = await from.send('GET', `${collection}/standard`)
  const { status } = await to.send(
    'POST',
    collection,
    withValueAt(body, ['metadata', 'resourceVersion'], undefined),
  )
  if (status !== 201) throw new Error(`creating the default StorageClass upstream failed with ${status}`)
}

/** The first difference that is not deliberate. The deliberate ones are added to `excuses`. */
function compare(
  { subject, steps }: RequestSequence,
  excuses: Set<string>,
  upstream: readonly SequenceStepResult[],
  skedia: readonly SequenceStepResult[],
): SequenceDifference | undefined {
  const { kind } = sequenceTargetOf(subject).object
  for (const [index, step] of steps.entries()) {
    const wanted = upstream[index]
    const found = skedia[index]
    if (!wanted || !found) break
    // How far a refused request gets through admission has no effect.
    const isRefused = [upstream, skedia].some((all) => !all[index - 1]?.observation['code']?.startsWith('2'))
    if (step.verb === 'reviews' && isRefused) continue
    const all = differingPaths(wanted.observation, found.observation)
    const upstreamHasManagers = Object.keys(wanted.observation).some((path) => path.includes('managedFields'))
    const wantedBefore = objectBefore(upstream, index)
    const foundBefore = objectBefore(skedia, index)
    const facts = {
      kind,
      step,
      upstream: summaryOf(wanted),
      skedia: summaryOf(found),
      upstreamHasManagers,
      changedOnSkedia: differingPaths(foundBefore, found.observation),
      hasOnlyRepeats:
        step.verb === 'watch' && hasOnlyRepeats(upstream, wanted.observation, found.observation),
    }
    const hasSameValues = differingPaths(wantedBefore, wanted.observation).every((path) =>
      bookkeeping.test(path),
    )
    const paths = all
      .filter((path) => {
        const isNoOp = hasSameValues && foundBefore[path] === found.observation[path]
        const isMissingAfterApply =
          steps[index - 1]?.verb === 'apply' && isOnlyIn(wanted.observation, found.observation, path)
        const [name] =
          Object.entries(deliberateSequenceDifferences).find(([, applies]) =>
            applies({ ...facts, path, isNoOp, isMissingAfterApply }),
          ) ?? []
        if (name) excuses.add(name)
        return !name
      })
      .slice(0, pathsShownMax)
    if (paths.length > 0) {
      const values = { upstream: outcomeValuesAt(wanted, paths), skedia: outcomeValuesAt(found, paths) }
      return {
        subject,
        steps: steps.slice(0, index + 1),
        ...values,
        messages: [wanted.message, found.message],
      }
    }
    // Once the stored objects differ, later steps cannot be compared.
    if (all.length > 0 && [facts.upstream, facts.skedia].some((text) => text.startsWith('2'))) break
  }
  return undefined
}

/** Whether upstream's watch is Skedia's plus events that change nothing. */
function hasOnlyRepeats(
  upstream: readonly SequenceStepResult[],
  wanted: ReplyObservation,
  found: ReplyObservation,
): boolean {
  const first = objectBefore(upstream, upstream.findIndex(hasObject) + 1)
  const isLonger = Object.keys(wanted).length > Object.keys(found).length
  return (
    isLonger &&
    wanted['code'] === found['code'] &&
    deepEqual(changesOf(wanted, first), changesOf(found, first))
  )
}

/** Whether `other` lacks the value at `path`, or has an empty object where `one` has fields. */
function isOnlyIn(one: ReplyObservation, other: ReplyObservation, path: string): boolean {
  return (
    !(path in other) || (other[path] === '{}' && Object.keys(one).some((own) => own.startsWith(`${path}.`)))
  )
}

function hasObject({ observation }: SequenceStepResult): boolean {
  return '.metadata.name' in observation
}

/** The last object that a step before `index` returned, as if a successful update had returned it. */
function objectBefore(outcomes: readonly SequenceStepResult[], index: number): ReplyObservation {
  const last = outcomes.slice(0, index).findLast(hasObject)
  return { ...last?.observation, code: '200' }
}

function differingPaths(a: ReplyObservation, b: ReplyObservation): readonly string[] {
  return a['code'] === b['code']
    ? Object.keys({ ...a, ...b }).filter((path) => a[path] !== b[path])
    : ['code']
}

function summaryOf({ observation, message }: SequenceStepResult): string {
  return `${observation['code']} ${String(message)}`
}

export function outcomeValuesAt(
  outcome: SequenceStepResult | undefined,
  paths: readonly string[],
): SequenceDifference['upstream'] {
  return Object.fromEntries(paths.map((path) => [path, outcome?.observation[path] ?? null]))
}
