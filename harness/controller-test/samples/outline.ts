/** A generated scenario: its samples and changes, its step files, and its smaller versions. */
import { formatYaml } from '../../../lib/api/meta/yaml.ts'
import type { NamedObject } from '../../../cluster/library/manifests.ts'
import type { Finding } from '../types.ts'
import { type FieldEdit, describeFieldEdit, markOf, withFieldEdit } from './changes.ts'

export interface SampleChange extends FieldEdit {
  readonly sample: NamedObject
}

export interface Outline {
  readonly samples: readonly NamedObject[]
  readonly changes: readonly SampleChange[]
  readonly badChange: SampleChange | undefined
  /** Made and undone in a scenario of their own, without faults. */
  readonly metadataChanges?: readonly SampleChange[]
  /**
   * The changes on which the controller did not act. They are tested like `metadataChanges`, because ignoring
   * one is a bug if the controller acts on the same value in a fresh cluster.
   */
  readonly ignoredChanges?: readonly SampleChange[]
  /** Keeps the pods of Jobs from completing. */
  readonly holdsJobs?: boolean
  /** Keeps pods from becoming ready. */
  readonly holdsPods?: boolean
}

const heldJobs = '- { selector: batch.kubernetes.io/job-name, exit-after: never }\n'

/** The text of each step, by file name and in order. */
export function stepFiles({
  samples,
  changes,
  badChange,
  holdsJobs,
  holdsPods,
}: Outline): Readonly<Record<string, string>> {
  const steps: (readonly [string, string])[] = [['create', textOf(samples, [])]]
  if (changes.length > 0)
    steps.push(
      ['change.converge', textOf(samples, changes)],
      ['change-back.converge', textOf(samples, [])],
      // This step recreates the objects that the previous step deleted, so that a stale view can make the
      // controller harm them.
      ['change-again', textOf(samples, changes)],
    )
  steps.push(['remove.delete', textOf(samples, [])], ['recreate', textOf(samples, [])])
  if (badChange)
    steps.push(['break.bad', textOf(samples, [badChange])], ['correct.converge', textOf(samples, [])])
  return {
    ...(holdsJobs ? { '0-jobs.pods.yaml': heldJobs } : {}),
    ...(holdsPods ? { '0-unready.pods.yaml': '- { ready-after: never }\n' } : {}),
    ...Object.fromEntries(steps.map(([name, text], index) => [`${index + 1}-${name}.yaml`, text])),
  }
}

export function changed(sample: NamedObject, changes: readonly SampleChange[]): NamedObject {
  return changes.filter((change) => change.sample === sample).reduce(withFieldEdit, sample)
}

export function changeText(change: SampleChange): string {
  return `${change.sample.kind} ${change.sample.metadata.name} ${describeFieldEdit(change)}`
}

function textOf(samples: readonly NamedObject[], changes: readonly SampleChange[]): string {
  const comments = changes.map((change) => `# ${changeText(change)}\n`).join('')
  return comments + samples.map((sample) => formatYaml(changed(sample, changes))).join('---\n')
}

/** The smallest first: no change, then each change alone, or only those that `details` mention. */
export function smallerOutlines(outline: Outline, details: string): readonly Outline[] {
  const named = outline.changes.filter(({ path }) => details.includes(markOf(path)))
  return [[], ...(named.length > 0 ? named : outline.changes).map((change) => [change])]
    .filter(({ length }) => length < outline.changes.length)
    .map((changes) => ({ ...outline, changes }))
}

/** Adds the step files up to the failing one. */
export function withSteps(finding: Finding, outline: Outline): Finding {
  const files = Object.entries(stepFiles(outline))
  const failing = files.findIndex(([name]) => name === finding.step)
  const count =
    Math.max(
      failing,
      files.findIndex(([name]) => name.startsWith('1-')),
    ) + 1
  return { ...finding, steps: Object.fromEntries(files.slice(0, count)) }
}
