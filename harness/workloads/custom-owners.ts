/**
 * Custom resources as owners and dependents. The garbage collector learns of their kind through discovery, so
 * it sees a built-in owner before that owner's custom dependents.
 */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { widgetDefinition, widgets } from '../../lib/client/model/widgets.ts'
import { garbageCollectorName } from './applications.ts'
import { hold } from './manifests.ts'
import type { SimUser } from './user.ts'
import { eitherBoolean, rarely, verb, type SimWorkload } from './workload.ts'

interface Chain {
  readonly kinds: string
  readonly lifeMs: number
  readonly propagationPolicy: 'Orphan' | 'Foreground' | 'Background'
  readonly blocks: boolean
  readonly isHeld: boolean
}

const kindOf = (name: string) => (name === 'widget' ? widgets : anyKind(configMaps))

export const customOwnersWorkload: SimWorkload = {
  name: 'custom-owners',
  controllers: [garbageCollectorName],
  verbs: {
    chain: verb(
      {
        kinds: ['map widget', 'widget map', 'widget widget', 'map map widget', 'map widget map'],
        lifeMs: [0, 300, 2000],
        propagationPolicy: ['Orphan', 'Foreground', 'Background'],
        blocks: eitherBoolean,
        isHeld: rarely,
      },
      deleteChain,
    ),
    // Keeps a foreground deletion in progress, so that the next leader's garbage collector sees the deletion
    // before it has discovered the kind Widget.
    block: verb({}, (user) =>
      deleteChain(user, {
        kinds: 'map widget',
        lifeMs: 300,
        propagationPolicy: 'Foreground',
        blocks: true,
        isHeld: true,
      }),
    ),
  },
}

/** Each object of the chain owns the next one, and the first is deleted after `lifeMs`. */
async function deleteChain(
  user: SimUser,
  { kinds, lifeMs, propagationPolicy, blocks, isHeld }: Chain,
): Promise<void> {
  await user.ensure(customResourceDefinitions, 'widgets.example.com', { spec: widgetDefinition.spec })
  const chain = kinds.split(' ').map(kindOf)
  let ownerReferences: OwnerReference[] = []
  for (const [depth, each] of chain.entries()) {
    const name = `chain-${user.serial}-${depth}`
    const finalizers = isHeld && depth === chain.length - 1 ? [hold] : undefined
    const { apiVersion, kind, metadata } = await user.create(each, name, {
      metadata: { ownerReferences, finalizers },
    })
    ownerReferences = [{ apiVersion, kind, name, uid: metadata.uid, blockOwnerDeletion: blocks }]
  }
  await user.sleep(lifeMs)
  if (chain[0]) await user.delete(chain[0], `chain-${user.serial}-0`, { propagationPolicy })
}
