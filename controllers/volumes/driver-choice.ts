/** Selects the storage driver for a StorageClass. */
import { localPathDriver } from '../../lib/api/storage/csi-calls.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { csiStorageDriver } from './csi-driver.ts'
import { nodesWithDriver, type StorageDriver } from './drivers.ts'
import { localPath } from './local-path.ts'

/** Returns undefined for an external provisioner. */
export function driverFor(context: ReconcileContext, provisioner: string): StorageDriver | undefined {
  if (provisioner === localPathDriver) return localPath(context)
  const isHere = nodesWithDriver(context, provisioner, undefined).length > 0
  return isHere ? csiStorageDriver(context, provisioner) : undefined
}
