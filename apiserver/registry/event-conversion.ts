/** Converts Events between core/v1 and events.k8s.io/v1, which differ only in field names. */
import type { KubeObject } from '../../lib/api/kind.ts'

export function coreToEventsV1(event: KubeObject): KubeObject {
  const {
    involvedObject,
    message,
    source,
    firstTimestamp,
    lastTimestamp,
    count,
    reportingComponent,
    reportingInstance,
    eventTime,
    ...same
  } = event
  return {
    ...same,
    apiVersion: 'events.k8s.io/v1',
    eventTime: eventTime ?? null,
    ...present('regarding', involvedObject),
    ...present('note', message),
    ...present('deprecatedSource', source),
    ...present('deprecatedFirstTimestamp', firstTimestamp),
    ...present('deprecatedLastTimestamp', lastTimestamp),
    ...present('deprecatedCount', count),
    ...present('reportingController', reportingComponent),
    ...present('reportingInstance', reportingInstance),
  }
}

export function eventsV1ToCore(event: KubeObject): KubeObject {
  const {
    regarding,
    note,
    deprecatedSource,
    deprecatedFirstTimestamp,
    deprecatedLastTimestamp,
    deprecatedCount,
    reportingController,
    reportingInstance,
    ...same
  } = event
  return {
    ...same,
    apiVersion: 'v1',
    involvedObject: regarding ?? {},
    ...present('message', note),
    source: deprecatedSource ?? {},
    firstTimestamp: deprecatedFirstTimestamp ?? null,
    lastTimestamp: deprecatedLastTimestamp ?? null,
    ...present('count', deprecatedCount),
    reportingComponent: reportingController ?? '',
    reportingInstance: reportingInstance ?? '',
  }
}

function present(field: string, value: unknown): Readonly<Record<string, unknown>> {
  return value === undefined ? {} : { [field]: value }
}
