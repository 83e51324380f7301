/**
 * Converts between served and storage versions. Events are stored as core/v1 and also served as
 * events.k8s.io/v1. HorizontalPodAutoscalers are stored as v2 and also served as v1. Custom resources use
 * `Kind.storedForm`. Other kinds need no conversion.
 *
 * For webhook conversion, call `prepare` first. It converts a batch so that later reads are synchronous.
 * Source: k8s.io/kubernetes pkg/apis/{events,autoscaling}/v1/conversion.go.
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { coreToEventsV1, eventsV1ToCore } from './event-conversion.ts'
import { hpaV1ToV2, hpaV2ToV1 } from './hpa-conversion.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'

const encoder = new TextEncoder()

type Convert = (object: KubeObject) => KubeObject

/** Keyed by source apiVersion, kind and target apiVersion. */
const conversions: Readonly<Record<string, Convert>> = {
  'v1/Event>events.k8s.io/v1': coreToEventsV1,
  'events.k8s.io/v1/Event>v1': eventsV1ToCore,
  'autoscaling/v2/HorizontalPodAutoscaler>autoscaling/v1': hpaV2ToV1,
  'autoscaling/v1/HorizontalPodAutoscaler>autoscaling/v2': hpaV1ToV2,
}

const storageVersions: Readonly<Record<string, string>> = {
  'events.k8s.io/v1/Event': 'v1',
  'autoscaling/v1/HorizontalPodAutoscaler': 'autoscaling/v2',
}

/** Converts a stored object to the version of `kind`. The result is shared and must not be modified. */
export function fromStorage(kind: Kind, stored: StoredObject): Persisted<KubeObject> {
  // No conversion changes the name, uid or resourceVersion. That is enforced for webhooks too.
  return trusted(servedVersionOf(kind, stored))
}

function servedVersionOf(kind: Kind, stored: StoredObject): KubeObject {
  const form = kind.storedForm
  if (!form) return convert(stored.object(), apiVersionOf(kind))
  if (!form.convert) return stored.view(kind, () => form.read(stored.object()))
  const converted = stored.conversions.get(kind)
  if (!converted) throw new Error(`${stored.key} was not prepared before it was read`)
  return converted
}

/** Like `fromStorage`, but returns chunks of JSON. */
export function jsonFromStorage(kind: Kind, stored: StoredObject): readonly Uint8Array[] {
  if (kind.storedForm) {
    const object = fromStorage(kind, stored)
    return object === stored.object() ? stored.json() : [encoder.encode(stringifyJson(object))]
  }
  if (stored.apiVersion === apiVersionOf(kind)) return stored.json()
  return [encoder.encode(stringifyJson(fromStorage(kind, stored)))]
}

/** Runs any webhook conversions and caches the results for `fromStorage`. @throws ApiError 500 */
export async function prepare(kind: Kind, objects: readonly StoredObject[]): Promise<void> {
  const convert = kind.storedForm?.convert
  if (!convert) return
  const unknown = objects.filter((stored) => !stored.conversions.has(kind))
  if (unknown.length === 0) return
  const converted = await convert(unknown.map((stored) => stored.object()))
  for (const [index, stored] of unknown.entries()) {
    const object = converted[index]
    if (object) stored.conversions.set(kind, object)
  }
}

/** Calls `prepare` and `fromStorage` for one object. @throws ApiError 500 */
export async function readStored(kind: Kind, stored: StoredObject): Promise<Persisted<KubeObject>> {
  await prepare(kind, [stored])
  return fromStorage(kind, stored)
}

/** Whether rewriting the object unchanged would be a no-op in the store. */
export function isStoredForm(kind: Kind, stored: StoredObject): boolean {
  if (stored.isStale) return false
  return kind.storedForm === undefined || stored.apiVersion === kind.storedForm.apiVersion
}

/** Converts an object to its storage version. @throws ApiError 500 */
export function toStorage(kind: Kind, object: KubeObject): KubeObject | Promise<KubeObject> {
  if (kind.storedForm) return kind.storedForm.write(object)
  const version = storageVersions[`${object.apiVersion}/${object.kind}`]
  return version === undefined ? object : convert(object, version)
}

/** Converts between two kinds that share storage. @throws ApiError 500 */
export async function convertBetween(from: Kind, to: Kind, object: KubeObject): Promise<KubeObject> {
  const stored = await toStorage(from, object)
  const form = to.storedForm
  if (!form) return convert(stored, apiVersionOf(to))
  if (!form.convert) return form.read(stored)
  const [converted] = await form.convert([stored])
  return converted ?? stored
}

function convert(object: KubeObject, apiVersion: string): KubeObject {
  if (object.apiVersion === apiVersion) return object
  const conversion = conversions[`${object.apiVersion}/${object.kind}>${apiVersion}`]
  return conversion ? conversion(object) : { ...object, apiVersion }
}
