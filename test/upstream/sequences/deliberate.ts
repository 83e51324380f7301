/** The differences from kube-apiserver that Skedia keeps on purpose. */
import { canonicalJson } from '../../../lib/api/meta/json.ts'
import type { SequenceStep } from './sequence.ts'

/** One path at which the outcomes of a step differ. */
export interface Mismatch {
  readonly kind: string
  readonly step: SequenceStep
  readonly path: string
  /** Status code and message of each server: `422 Pod "a" is invalid: …`. */
  readonly upstream: string
  readonly skedia: string
  readonly upstreamHasManagers: boolean
  /** The step changed no value upstream, and did not change `path` on Skedia. */
  readonly isNoOp: boolean
  /** The paths at which the step changed the object on Skedia. */
  readonly changedOnSkedia: readonly string[]
  /** The step is a watch, and differs only by upstream events that repeat the previous state. */
  readonly hasOnlyRepeats: boolean
  /** The step before was an apply, and only upstream has a value at `path` or below it. */
  readonly isMissingAfterApply: boolean
}

/** By what Skedia does. */
export const deliberateSequenceDifferences: Readonly<Record<string, (mismatch: Mismatch) => boolean>> = {
  'refuses with 4xx where upstream fails with 500 or drops the connection': ({ upstream, skedia }) =>
    /^(0|500)/.test(upstream) && skedia.startsWith('4'),
  'returns 400 for an apply that it cannot decode, even if that also conflicts or is invalid': ({
    step,
    upstream,
    skedia,
  }) => step.verb === 'apply' && upstream.startsWith('4') && skedia.startsWith('400'),
  'refuses an integer overflow in a patch, which upstream wraps around': ({ step, skedia }) =>
    /apply|strategic/.test(step.verb) && /cannot unmarshal number \d{10}/.test(skedia),
  'keeps large integers exact in the paths of managed fields': ({ path }) =>
    /managedFields.*=\d{16}/.test(path),
  'keeps the field managers of an object whose list item lacks its key': ({ path, upstreamHasManagers }) =>
    path.includes('managedFields') && !upstreamHasManagers,
  'records no managers for updates of Events, to keep them cheap': ({ kind, path, upstream, skedia }) =>
    kind === 'Event' && /managedFields|Apply failed/.test(path + upstream + skedia),
  "validates a StatefulSet's pod template": ({ kind, skedia }) =>
    kind === 'StatefulSet' && /^422.*spec\.template\.spec/.test(skedia),
  'returns 404 for an update of a deleted Node': ({ kind, upstream, skedia }) =>
    kind === 'Node' && upstream.startsWith('409') && skedia.startsWith('404'),
  'accepts an integer as a multiple of a fraction': ({ upstream }) => upstream.includes('factor MultipleOf'),
  'refuses a list in a string field that has a format': ({ skedia }) =>
    skedia.includes('must be of type string: "array"'),
  'keeps the generation and the field managers when a write changes no value': ({ isNoOp, path, step }) =>
    isNoOp && (path.endsWith('.generation') || (step.verb !== 'apply' && path.includes('managedFields'))),
  "does not raise a NetworkPolicy's generation for an empty list": ({ kind, path }) =>
    kind === 'NetworkPolicy' && path.endsWith('.generation'),
  "does not repeat an autoscaling/v1 HPA's CPU utilization in an annotation": ({ kind, path, step }) =>
    kind === 'HorizontalPodAutoscaler' &&
    path.includes('.annotations') &&
    step.suffix?.startsWith('/status') === true,
  'keeps the managers of an atomic list when a write only adds an empty value': writesEmptyIntoAtomic,
  'sends no watch event for a write that changes nothing': ({ hasOnlyRepeats }) => hasOnlyRepeats,
  'does not create a missing Service through /status': ({ kind, step, skedia }) =>
    kind === 'Service' &&
    /^(update|apply) \/status/.test(`${step.verb} ${step.suffix}`) &&
    skedia.startsWith('404'),
  'accepts an empty map for an immutable map that is absent': ({ upstream, skedia, changedOnSkedia }) =>
    /invalid: (parameters|data|binaryData): Forbidden/.test(upstream) &&
    skedia.startsWith('200') &&
    !changedOnSkedia.some((path) => /^\.(parameters|data|binaryData)\./.test(path)),
  'refuses a PersistentVolume that has flexVolume and another source': ({ kind, upstream, skedia }) =>
    kind === 'PersistentVolume' &&
    upstream.startsWith('201') &&
    /invalid: spec\.flexVolume: Forbidden: may not specify more than 1/.test(skedia),
  'shows a validating webhook the defaults that upstream adds when it reads the object back': ({
    kind,
    step,
    path,
  }) => step.verb === 'reviews' && kind === 'Job' && path.startsWith('4.NEW.metadata.labels.'),
  "drops an empty field of a custom resource's metadata before admission": ({ kind, step, path }) =>
    step.verb === 'reviews' &&
    kind === 'Thing' &&
    /^\d\.NEW\.metadata\.(labels|annotations|finalizers|ownerReferences)$/.test(path),
  'prunes an applied custom resource before admission, not after it': ({
    kind,
    step,
    path,
    isMissingAfterApply,
  }) =>
    step.verb === 'reviews' &&
    kind === 'Thing' &&
    isMissingAfterApply &&
    /^\d\.NEW\.(spec|status)\./.test(path),
  'calls webhooks once for a deleted pod, and not again when it is terminating': ({ kind, step, path }) =>
    step.verb === 'reviews' && kind === 'Pod' && /^\d\.OLD\.metadata\.(generation|deletion\w+)$/.test(path),
  'accepts fields that only earlier releases have, such as `workloadRef`': ({ path, upstream }) =>
    (path + upstream).includes('.workloadRef'),
  'sets no legacy AppArmor annotations': ({ path, upstream }) =>
    (path + upstream).includes('container.apparmor.'),
  "rounds a RuntimeClass's overhead like a pod's": ({ path }) => /^\S*\.podFixed\./.test(path),
}

/** kube-apiserver compares the items of an atomic list as Go structs, where empty and nil differ. */
function writesEmptyIntoAtomic({ path, step, changedOnSkedia }: Mismatch): boolean {
  const [, owned] = /^\.metadata\.managedFields \S+ (\S+)$/.exec(path) ?? []
  const isInside = (field: string) => field.startsWith(`${owned}.`)
  const holdsEmpty = (value: unknown) => /\[\]|\{\}/.test(canonicalJson(value ?? null))
  return (
    step.verb !== 'apply' &&
    (step.edits ?? []).some((edit) => holdsEmpty(edit.value) && isInside(`.${edit.path.join('.')}`)) &&
    !changedOnSkedia.some(isInside)
  )
}
