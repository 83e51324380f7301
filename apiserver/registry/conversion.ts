/**
 * Versions that share their storage: an Event is stored as core/v1 and served as events.k8s.io/v1 too, a
 * HorizontalPodAutoscaler is stored as v2 and served as v1 too; custom resources say themselves how they lie
 * in the store (`Kind.storedForm`). Everything else is stored as it is served.
 *
 * Where a webhook converts, `prepare` asks it once for many objects; after that reading is as quick as ever.
 * Source: k8s.io/kubernetes pkg/apis/{events,autoscaling}/v1/conversion.go.
 */
import type { Kind, KubeObject } from '../../api/kind.ts'
import { stringifyJson } from '../../api/meta/json-text.ts'
import { asObject } from '../storage/parse.ts'
import { apiVersionOf } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { coreToEventsV1, eventsV1ToCore } from './event-conversion.ts'
import { hpaV1ToV2, hpaV2ToV1 } from './hpa-conversion.ts'

const encoder = new TextEncoder()

type Convert = (object: KubeObject) => KubeObject

/** `from apiVersion/kind to apiVersion` → conversion. */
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

/** The stored object in the version of `kind`. Shared: not to be changed. */
export function fromStorage(kind: Kind, stored: StoredObject): KubeObject {
  const form = kind.storedForm
  if (!form) return convert(stored.object(), apiVersionOf(kind))
  if (!form.convert) return stored.view(kind, () => form.read(stored.object()))
  const converted = stored.conversions.get(kind)
  if (!converted) throw new Error(`${stored.key} was not prepared before it was read`)
  return converted
}

/** JSON of the stored object in the version of `kind`, in pieces to be joined. */
export function jsonFromStorage(kind: Kind, stored: StoredObject): readonly Uint8Array[] {
  if (kind.storedForm) {
    const object = fromStorage(kind, stored)
    return object === stored.object() ? stored.json() : [encoder.encode(stringifyJson(object))]
  }
  if (stored.apiVersion === apiVersionOf(kind)) return stored.json()
  return [encoder.encode(stringifyJson(fromStorage(kind, stored)))]
}

/** Has these objects converted where that takes time; `fromStorage` then knows them. @throws ApiError 500 */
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

/** `fromStorage` for one object that nobody has prepared. @throws ApiError 500 */
export async function readStored(kind: Kind, stored: StoredObject): Promise<KubeObject> {
  await prepare(kind, [stored])
  return fromStorage(kind, stored)
}

/** True when a write of the same object would change nothing in the store. */
export function isStoredForm(kind: Kind, stored: StoredObject): boolean {
  if (stored.isStale) return false
  return kind.storedForm === undefined || stored.apiVersion === kind.storedForm.apiVersion
}

/** The object in the version in which its kind is stored. @throws ApiError 500 */
export function toStorage(kind: Kind, object: KubeObject): KubeObject | Promise<KubeObject> {
  if (kind.storedForm) return kind.storedForm.write(object)
  const version = storageVersions[`${object.apiVersion}/${object.kind}`]
  return version === undefined ? object : convert(object, version)
}

/** An object of one kind as another kind serves it that shares its storage. @throws ApiError 500 */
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
  return conversion ? conversion(object) : asObject({ ...object, apiVersion })
}
