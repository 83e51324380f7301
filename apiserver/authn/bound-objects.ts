/** The objects that tokens are bound to, read from the store. */
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { storageKeyOf } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { BoundObjects } from './service-account-tokens.ts'

const kinds = { ServiceAccount: serviceAccounts, Pod: pods, Secret: secrets, Node: nodes } as const

/** Reads are linearizable, so deleting an object revokes its tokens as soon as the token cache expires. */
export function storedBoundObjects(storage: ObjectStorage): BoundObjects {
  return {
    async get(kind, namespace, name) {
      if (name === '') return undefined
      const stored = await storage.get(storageKeyOf(kinds[kind], namespace, name))
      return stored?.object()
    },
  }
}
