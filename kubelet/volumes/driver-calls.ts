/**
 * `POST /storage` lets the controller-manager call a storage driver on this node
 * (`lib/api/storage/csi-calls.ts`). The response is the driver's, or a Status on failure.
 */
import { fieldOf, isObject, trusted } from '../../lib/api/meta/json.ts'
import { ApiError, badRequest, internalError, notFound } from '../../lib/api/meta/status.ts'
import { type AnyCsiCall, driverFailure, localPathDriver } from '../../lib/api/storage/csi-calls.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ByteSource, HttpRequest, HttpResponse } from '../../lib/platform/network.ts'
import { readAllText } from '../../lib/platform/async/read-all.ts'
import { RpcError } from '../rpc/socket-rpc.ts'
import { unfinishedSuffix } from '../../lib/platform/host/loop-disk.ts'
import type { StorageHost } from './storage-host.ts'
import { jsonResponse } from '../../lib/platform/connections/http-responses.ts'

const bodyBytesMax = 1 << 20

/** Handles a call in a driver. @throws ApiError, Error */
export type DriverCall = (call: AnyCsiCall, signal: AbortSignal) => Promise<unknown>

export async function serveDriverCall(request: HttpRequest, handle: DriverCall): Promise<HttpResponse> {
  try {
    if (request.method !== 'POST') throw badRequest('storage driver calls must use POST')
    return jsonResponse(200, await handle(parseCall(await readText(request.body)), request.signal))
  } catch (error) {
    if (error instanceof RpcError)
      return jsonResponse(500, driverFailure(error.codeName, error.message).status)
    const refusal = error instanceof ApiError ? error : internalError(messageOf(error))
    return jsonResponse(refusal.code, refusal.status)
  }
}

function readText(body: ByteSource): Promise<string> {
  const tooLarge = (): Error => badRequest(`a storage driver call is limited to ${bodyBytesMax} bytes`)
  return readAllText(body, { sizeBytesMax: bodyBytesMax, tooLarge })
}

/** @throws ApiError 400 */
function parseCall(text: string): AnyCsiCall {
  let body: unknown
  try {
    body = JSON.parse(text)
  } catch {
    throw badRequest('the storage driver call is not valid JSON')
  }
  const isCall =
    typeof fieldOf(body, 'driver') === 'string' &&
    typeof fieldOf(body, 'method') === 'string' &&
    isObject(fieldOf(body, 'request'))
  if (!isCall) throw badRequest('a storage driver call must have driver, method and request')
  // Only the envelope is validated here. The driver validates the request.
  return trusted<AnyCsiCall>(body)
}

const ownerParameters = ['csi.storage.k8s.io/pvc/namespace', 'csi.storage.k8s.io/pvc/name'] as const
const nameLengthMax = 255 - unfinishedSuffix.length

/** The local-path driver. A volume is a directory or a disk image, and its id is the path. */
export function localPathCall(host: StorageHost): DriverCall {
  return async (call) => {
    switch (call.method) {
      case 'CreateVolume': {
        const { name, parameters, capacityRange, volumeCapabilities } = call.request
        const owner = ownerParameters.map((key) => parameters?.[key] ?? '').filter((part) => part !== '')
        const fileName = [name, ...owner].join('_').slice(0, nameLengthMax)
        // A multi-node volume gets no disk: it stands for a file server, which outlasts a power cut.
        const isShared = volumeCapabilities.some(({ accessMode }) => accessMode.mode.startsWith('MULTI_NODE'))
        const image = isShared
          ? undefined
          : await host.createVolumeDisk?.(fileName, capacityRange.requiredBytes)
        if (image !== undefined) return { volume: { volumeId: image, volumeContext: { fsType: 'ext4' } } }
        return { volume: { volumeId: await host.createVolumeDirectory(fileName) } }
      }
      case 'DeleteVolume':
        await host.removeVolume(call.request.volumeId)
        return {}
      default:
        throw badRequest(`the driver ${localPathDriver} does not support ${String(call.method)}`)
    }
  }
}

/** @throws ApiError 404: no driver of this name has registered here */
export function unknownDriver(name: string): never {
  throw notFound(csiDrivers, name)
}
