/**
 * Creates volumes and claims during faults. In the end they must be bound one-to-one in both directions, even
 * if the leader changed in the middle of a binding.
 */

import { persistentVolumes } from '../../../api/core/persistent-volume.ts'
import { persistentVolumeClaims } from '../../../api/core/persistent-volume-claim.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../../api/types.ts'
import type { ApiClient } from '../../../client/index.ts'
import { sleep } from '../../../platform/clock.ts'
import type { Platform } from '../../../platform/platform.ts'
import { retry } from './retry.ts'

const namespace = 'default'
const storageClassName = 'by-hand'
const accessModes = ['ReadWriteOnce']
const storage = '1Gi'
const everyMs = 1500

function volumeOf(name: string): PersistentVolume {
  const spec = { storageClassName, accessModes, capacity: { storage }, hostPath: { path: `/${name}` } }
  return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec }
}

function claimOf(name: string): PersistentVolumeClaim {
  const spec = { storageClassName, accessModes, resources: { requests: { storage } } }
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name, namespace }, spec }
}

/** Creates pairs until `untilMs`. Returns the claims whose creation was acknowledged. */
export async function createClaims(
  platform: Platform,
  api: ApiClient,
  claims: string[],
  untilMs: number,
): Promise<void> {
  for (let number = 1; platform.clock.monotonicMs() < untilMs; number += 1) {
    const name = `claim-${number}`
    const volume = volumeOf(`volume-${number}`)
    await retry(platform, 'create a volume', () => api.resource(persistentVolumes).create(volume))
    const resource = api.resource(persistentVolumeClaims, namespace)
    await retry(platform, 'create a claim', () => resource.create(claimOf(name)))
    claims.push(name)
    await sleep(platform.clock, everyMs)
  }
}

/** What is wrong with the claims, or undefined when each has its own volume. */
export function bindingProblem(
  claims: readonly PersistentVolumeClaim[],
  volumes: readonly PersistentVolume[],
  acknowledged: readonly string[],
): string | undefined {
  for (const name of acknowledged) {
    const claim = claims.find(({ metadata }) => metadata.name === name)
    if (claim?.status?.phase !== 'Bound') return `claim ${name} is ${claim?.status?.phase ?? 'lost'}`
    const holders = volumes.filter(({ spec }) => spec?.claimRef?.uid === claim.metadata.uid)
    if (holders.length !== 1) return `claim ${name} is held by ${holders.length} volumes`
    if (holders[0]?.metadata.name !== claim.spec?.volumeName)
      return `claim ${name} names ${claim.spec?.volumeName}, and ${holders[0]?.metadata.name} holds it`
  }
  return undefined
}

/** Reads claims and volumes through the API and checks their bindings. */
export async function readBindings(
  api: ApiClient,
  acknowledged: readonly string[],
): Promise<string | undefined> {
  const claims = await api.resource(persistentVolumeClaims, namespace).list()
  const volumes = await api.resource(persistentVolumes).list()
  return bindingProblem(claims.items, volumes.items, acknowledged)
}
