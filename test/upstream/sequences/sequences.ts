/** Generates request sequences for one subject. They shrink by losing steps and edits. */
import * as fc from 'fast-check'
import { schemaDefinitionOf, objectMetaName } from '../../../lib/api/meta/schema.ts'
import { builtInEdits } from './built-in-edits.ts'
import { customEdits } from './custom-subjects.ts'
import type { Edit, RequestSequence, SequenceStep } from './sequence.ts'
import { sequenceTargetOf } from './targets.ts'

const query = (...texts: string[]) => fc.noShrink(fc.constantFrom(...texts))
const deletion = fc.record<SequenceStep>({
  verb: fc.constant('delete'),
  suffix: query(
    '',
    '?propagationPolicy=Foreground',
    '?propagationPolicy=Orphan',
    '?gracePeriodSeconds=0',
    '?dryRun=All',
  ),
})
/** `FIRST` stands for the resourceVersion at which the object was created. */
const list = fc.record<SequenceStep>({
  verb: fc.constant('list'),
  suffix: query(
    '?labelSelector=a',
    '?labelSelector=a!=b',
    '?limit=9',
    '?resourceVersionMatch=Exact&resourceVersion=FIRST',
  ),
})
const watch = fc.record<SequenceStep>({
  verb: fc.constant('watch'),
  suffix: query('', '&labelSelector=!a').map(
    (selector) => `?watch=1&timeoutSeconds=1&resourceVersion=FIRST${selector}`,
  ),
})

export function sequencesOf(subject: RequestSequence['subject']): fc.Arbitrary<RequestSequence> {
  const { main, status } = editsOf(subject)
  // Drawing all edits from a few places makes the steps overwrite each other and conflict.
  const few = (places: fc.Arbitrary<Edit>[]) =>
    fc.noShrink(fc.array(fc.constantFrom(...places), { minLength: 3, maxLength: 3 }))
  return fc.tuple(few(main), few(status.length > 0 ? status : main)).chain(([places, statusPlaces]) => {
    const step = fc.oneof(
      {
        arbitrary: write(places, '', ['update', 'merge', 'strategic', 'json', 'apply', 'apply', 'apply']),
        weight: 75,
      },
      {
        arbitrary: write(statusPlaces, '/status', ['update', 'merge', 'strategic', 'json', 'apply']),
        weight: status.length > 0 ? 20 : 0,
      },
      { arbitrary: deletion, weight: 8 },
      { arbitrary: list, weight: 6 },
      { arbitrary: watch, weight: 1 },
    )
    const first = write(places, '', ['create', 'apply'], true)
    // A watch takes a second upstream, so only some sequences end with the object's whole history.
    const ending = fc.oneof(
      { arbitrary: fc.constant<SequenceStep[]>([]), weight: 2 },
      { arbitrary: fc.tuple(deletion, watch), weight: 1 },
    )
    return fc
      .tuple(first, fc.array(step, { maxLength: 7 }), ending)
      .map(([head, middle, end]) => ({ subject, steps: [head, ...middle, ...end].flatMap(withReviews) }))
  })
}

function withReviews(step: SequenceStep): readonly SequenceStep[] {
  return step.verb === 'list' || step.verb === 'watch' ? [step] : [step, { verb: 'reviews' }]
}

function write(
  places: fc.Arbitrary<Edit>[],
  subresource: string,
  verbs: SequenceStep['verb'][],
  isFirst = false,
): fc.Arbitrary<SequenceStep> {
  const options = fc.record({
    verb: fc.constantFrom(...verbs),
    manager: fc.constantFrom('a', 'b'),
    op: fc.constantFrom('add', 'add', 'replace', 'replace', 'test'),
    force: fc.boolean(),
    isPartial: isFirst ? fc.constant(false) : fc.boolean(),
  })
  return fc
    .tuple(fc.noShrink(options), fc.array(fc.noShrink(fc.oneof(...places)), { maxLength: isFirst ? 1 : 2 }))
    .map(([{ verb, manager, op, force, isPartial }, edits]) => ({
      verb,
      suffix: `${subresource}?fieldManager=${manager}${verb === 'apply' && force ? '&force=true' : ''}`,
      ...(edits.length > 0 ? { edits } : {}),
      ...(verb === 'json' ? { op } : {}),
      ...(verb === 'apply' && isPartial ? { isPartial } : {}),
    }))
}

function editsOf(subject: RequestSequence['subject']): Record<'main' | 'status', fc.Arbitrary<Edit>[]> {
  const { object, type } = sequenceTargetOf(subject)
  // The first place is the whole of `metadata`, which holds the name.
  const [, ...metadata] = builtInEdits(object.metadata, { kind: 'struct', name: objectMetaName }, [
    'metadata',
  ])
  if (typeof subject !== 'string') {
    const at = (field: string) => [...customEdits(subject.value, subject.schema, [field])]
    return { main: [...metadata, ...at('spec')], status: at('status') }
  }
  const fields = type?.kind === 'struct' ? [...schemaDefinitionOf(type.name).fields.values()] : []
  const at = (names: RegExp) =>
    fields
      .filter(({ name }) => names.test(name))
      .flatMap((field) => [...builtInEdits(object[field.name], field.type, [field.name])])
  return {
    main: [...metadata, ...at(/^(?!(apiVersion|kind|metadata|status)$)/)],
    status: object['status'] ? at(/^status$/) : [],
  }
}
