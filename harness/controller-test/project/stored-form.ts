/** Reads a manifest as the apiserver does, so that the test and the cluster agree on what it means. */
import { findKindByGvk } from '../../../lib/api/catalog.ts'
import { decodeValue } from '../../../lib/api/meta/codec.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { NamedObject } from '../../../cluster/library/manifests.ts'

/**
 * A copy without null and empty fields, and with defaults and aliases filled in. A custom resource is
 * returned as it is.
 * @throws ApiError if a field has the wrong type
 */
export function storedFormOf<T>(object: NamedObject): T {
  const [version = '', group = ''] = object.apiVersion.split('/').reverse()
  const kind = findKindByGvk(group, version, object.kind)
  return trusted<T>(
    kind ? kind.setDefaults(decodeValue(JSON.parse(JSON.stringify(object)), kind).object) : object,
  )
}
