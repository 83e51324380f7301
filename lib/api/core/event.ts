/**
 * Event (v1): a report about an object. Events expire after an hour and share storage with events.k8s.io.
 *
 * Source: kubernetes pkg/apis/core/validation/events.go, printers.go (printEvent).
 */
import type { TableColumn } from '../kind.ts'
import { column, nameColumn } from '../meta/columns.ts'
import { checkLength, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { type FieldError, invalidValue } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import { age } from '../meta/time.ts'
import type { Event, EventSource, ObjectReference } from '../types.ts'

/** How long an event is kept after its last write. */
export const eventTtlSeconds = 3600

export const noteBytesMax = 1024

function validate(event: Event): FieldErrors {
  const involved = event.involvedObject?.namespace
  if (event.eventTime !== undefined)
    return collect(
      reportProblems(event, involved),
      requireText('reportingComponent', event.reportingComponent, qualifiedNameProblems),
      checkLength('message', event.message, noteBytesMax),
    )
  return (involved || 'default') === event.metadata.namespace ? [] : [misplaced(involved)]
}

/** Formats the involved object for table output: `pod/web-1`. */
export function referenceText(reference: ObjectReference | undefined): string {
  const kind = (reference?.kind ?? '').toLowerCase()
  return reference?.name === undefined ? kind : `${kind}/${reference.name}`
}

/** `kubelet, n1` */
export function sourceText(source: EventSource | undefined): string {
  return [source?.component ?? '', source?.host ?? ''].filter((part) => part !== '').join(', ')
}

function lastSeen(event: Event, nowMs: number): string {
  return age(event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime, nowMs)
}

const wide = { wide: true }

const columns: readonly TableColumn<Event>[] = [
  column('Last Seen', 'Time since this was last seen.', lastSeen),
  column('Type', 'Normal or Warning.', ({ type }) => type ?? ''),
  column('Reason', 'Short, machine-readable reason for the event.', ({ reason }) => reason ?? ''),
  column('Object', 'The object that the event is about.', ({ involvedObject }) =>
    referenceText(involvedObject),
  ),
  column(
    'Subobject',
    'Field path within the object.',
    ({ involvedObject }) => involvedObject?.fieldPath ?? '',
    wide,
  ),
  column(
    'Source',
    'The reporting component.',
    (event) => sourceText(event.source) || (event.reportingComponent ?? ''),
    wide,
  ),
  column('Message', 'Description of the event.', ({ message }) => (message ?? '').trim()),
  column(
    'First Seen',
    'Time since this was first seen.',
    (event, nowMs) => age(event.firstTimestamp ?? event.eventTime, nowMs),
    wide,
  ),
  column('Count', 'Number of occurrences.', (event) => event.series?.count ?? event.count ?? 1, {
    wide: true,
    type: 'string',
  }),
  nameColumn({ description: 'Name of the event.', wide: true }),
]

/**
 * Validates an event that has an `eventTime`, in either API group. `involved` is the namespace of the
 * involved object.
 */
export function reportProblems(
  event: Pick<Event, 'metadata' | 'reportingInstance' | 'action' | 'reason'>,
  involved: string | undefined,
): FieldErrors {
  return collect(
    !involved && !['default', 'kube-system'].includes(event.metadata.namespace ?? '') && misplaced(involved),
    (['reportingInstance', 'action', 'reason'] as const).flatMap((field) =>
      collect(requireText(field, event[field]), checkLength(field, event[field], 128)),
    ),
  )
}

function misplaced(involved = ''): FieldError {
  return invalidValue('involvedObject.namespace', involved, 'does not match event.namespace')
}

/** The resource `events` of the core group. */
export const events = defineKind<Event>({
  group: '',
  version: 'v1',
  kind: 'Event',
  resource: 'events',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.Event',
  createsOnUpdate: true,
  // An event is named after its object, whose name may be any path segment.
  nameFormat: 'path-segment',
  hasStrictFinalizers: false,
  shortNames: ['ev'],
  ttlSeconds: eventTtlSeconds,
  validate,
  columns,
  selectableFields: {
    'involvedObject.kind': ({ involvedObject }) => involvedObject?.kind ?? '',
    'involvedObject.namespace': ({ involvedObject }) => involvedObject?.namespace ?? '',
    'involvedObject.name': ({ involvedObject }) => involvedObject?.name ?? '',
    'involvedObject.uid': ({ involvedObject }) => involvedObject?.uid ?? '',
    'involvedObject.apiVersion': ({ involvedObject }) => involvedObject?.apiVersion ?? '',
    'involvedObject.resourceVersion': ({ involvedObject }) => involvedObject?.resourceVersion ?? '',
    'involvedObject.fieldPath': ({ involvedObject }) => involvedObject?.fieldPath ?? '',
    reason: ({ reason }) => reason ?? '',
    reportingComponent: ({ reportingComponent }) => reportingComponent ?? '',
    source: ({ source, reportingComponent }) => source?.component ?? reportingComponent ?? '',
    type: ({ type }) => type ?? '',
  },
})
