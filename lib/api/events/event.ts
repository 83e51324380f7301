/**
 * Event (events.k8s.io/v1): the successor of the core Event. Both share the same storage.
 *
 * Source: kubernetes pkg/apis/core/validation/events.go.
 */
import { immutableProblems } from '../apps/workload-validation.ts'
import { eventTtlSeconds, noteBytesMax, referenceText, reportProblems, sourceText } from '../core/event.ts'
import type { TableColumn } from '../kind.ts'
import { column, nameColumn } from '../meta/columns.ts'
import {
  checkLength,
  checkBounds,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { qualifiedNameProblems } from '../meta/names.ts'
import { age } from '../meta/time.ts'
import type { EventsV1Event } from '../types.ts'

const types = ['Normal', 'Warning']

const deprecatedFields = [
  'deprecatedCount',
  'deprecatedSource',
  'deprecatedFirstTimestamp',
  'deprecatedLastTimestamp',
] as const

/** Everything except `series` is immutable. */
const fixedFields = [
  ...deprecatedFields,
  'regarding',
  'related',
  'eventTime',
  'type',
  'reason',
  'action',
  'note',
  'reportingController',
  'reportingInstance',
] as const

function validate(event: EventsV1Event): FieldErrors {
  const { series } = event
  return collect(
    requireText('eventTime', event.eventTime),
    requireText('reportingController', event.reportingController, qualifiedNameProblems),
    reportProblems(event, event.regarding?.namespace),
    requireEnum('type', event.type, types),
    checkLength('note', event.note, noteBytesMax),
    series && checkBounds('series.count', series.count ?? 0, 2),
    series && requireText('series.lastObservedTime', series.lastObservedTime),
  )
}

function lastSeen(event: EventsV1Event, nowMs: number): string {
  return age(event.series?.lastObservedTime ?? event.deprecatedLastTimestamp ?? event.eventTime, nowMs)
}

const wide = { wide: true }

const columns: readonly TableColumn<EventsV1Event>[] = [
  column('Last Seen', 'Time since this was last seen.', lastSeen),
  column('Type', 'Normal or Warning.', ({ type }) => type ?? ''),
  column('Reason', 'Short, machine-readable reason for the event.', ({ reason }) => reason ?? ''),
  column('Object', 'The object that the event is about.', ({ regarding }) => referenceText(regarding)),
  column('Subobject', 'Field path within the object.', ({ regarding }) => regarding?.fieldPath ?? '', wide),
  column(
    'Source',
    'The reporting component.',
    (event) => sourceText(event.deprecatedSource) || (event.reportingController ?? ''),
    wide,
  ),
  column('Message', 'Description of the event.', ({ note }) => (note ?? '').trim()),
  column(
    'First Seen',
    'Time since this was first seen.',
    (event, nowMs) => age(event.deprecatedFirstTimestamp ?? event.eventTime, nowMs),
    wide,
  ),
  column(
    'Count',
    'Number of occurrences.',
    (event) => event.series?.count ?? event.deprecatedCount ?? 1,
    wide,
  ),
  nameColumn({ description: 'Name of the event.', wide: true }),
]

/** The resource `events` of events.k8s.io. */
export const eventsV1Events = defineKind<EventsV1Event>({
  group: 'events.k8s.io',
  version: 'v1',
  kind: 'Event',
  resource: 'events',
  namespaced: true,
  definition: 'io.k8s.api.events.v1.Event',
  shortNames: ['ev'],
  createsOnUpdate: true,
  ttlSeconds: eventTtlSeconds,
  validate,
  validateCreate: (event) =>
    deprecatedFields
      .filter((field) => !deepEqual(event[field] ?? {}, {}))
      .map((field) => invalidValue(field, event[field], 'needs to be unset')),
  validateUpdate: (next, previous) =>
    fixedFields.flatMap((field) =>
      immutableProblems(next[field] ?? undefined, previous[field] ?? undefined, field),
    ),
  columns,
  selectableFields: {
    'regarding.kind': ({ regarding }) => regarding?.kind ?? '',
    'regarding.namespace': ({ regarding }) => regarding?.namespace ?? '',
    'regarding.name': ({ regarding }) => regarding?.name ?? '',
    'regarding.uid': ({ regarding }) => regarding?.uid ?? '',
    'regarding.apiVersion': ({ regarding }) => regarding?.apiVersion ?? '',
    'regarding.resourceVersion': ({ regarding }) => regarding?.resourceVersion ?? '',
    'regarding.fieldPath': ({ regarding }) => regarding?.fieldPath ?? '',
    reason: ({ reason }) => reason ?? '',
    reportingController: ({ reportingController }) => reportingController ?? '',
    type: ({ type }) => type ?? '',
  },
})
