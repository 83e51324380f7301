/**
 * A CSI driver for tests. Volumes are directories, and calls are recorded. It registers through a socket like
 * a real driver, and returns the errors that the specification requires.
 */
import { trusted, valueAt } from '../../lib/api/meta/json.ts'
import { type GrpcServerCall, grpcCodes } from '../../lib/platform/grpc.ts'
import type { Listener } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { decodeSparseMessage, encodeSparseMessage } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { defaultKubeletRoot } from '../csi/csi-driver.ts'
import { type MethodName, methods } from '../csi/messages.ts'
import { listenRpc } from '../rpc/socket-rpc.ts'

export interface TestDriverOptions {
  readonly platform: Pick<Platform, 'files' | 'network' | 'processes'>
  readonly name: string
  /** The kubelet's directory. */
  readonly rootDir: string
  /** The parent directory of its volumes. */
  readonly dataDir: string
  readonly nodeId: string
  /** It runs in a pod, and sees the kubelet's directory at /var/lib/kubelet. */
  readonly isInPod?: boolean
  /** Create real bind mounts, which needs root. */
  readonly isMounting?: boolean
}

export interface DriverCallRecord {
  readonly method: MethodName
  readonly request: Readonly<Record<string, unknown>>
}

class Refusal extends Error {
  readonly code: number
  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }
}

const names = trusted<readonly MethodName[]>(Object.keys(methods))

export class CsiTestDriver {
  readonly calls: DriverCallRecord[] = []
  /** Error messages for the methods that should fail. */
  failing: Partial<Record<MethodName, string>> = {}
  readonly #options: TestDriverOptions
  readonly #listeners: Listener[] = []
  readonly #sizes = new Map<string, number>()

  constructor(options: TestDriverOptions) {
    this.#options = options
  }

  /** Serves, and registers with the kubelet. */
  async start(): Promise<void> {
    const { platform, name, rootDir, dataDir } = this.#options
    platform.files.makeDirectory(dataDir)
    platform.files.makeDirectory(`${rootDir}/plugins/${name}`)
    await this.#listen(this.#endpoint())
    await this.#listen(`${rootDir}/plugins_registry/${name}-reg.sock`)
  }

  async stop(): Promise<void> {
    for (const listener of this.#listeners.splice(0)) await listener.close()
  }

  methodsCalled(): readonly MethodName[] {
    return this.calls.map(({ method }) => method)
  }

  #toDriverPath(path: string): string {
    const { isInPod, rootDir } = this.#options
    return isInPod === true ? path.replace(rootDir, defaultKubeletRoot) : path
  }

  #toHostPath(path: string): string {
    const { isInPod, rootDir } = this.#options
    return isInPod === true ? path.replace(defaultKubeletRoot, rootDir) : path
  }

  #endpoint(): string {
    return `${this.#options.rootDir}/plugins/${this.#options.name}/csi.sock`
  }

  async #listen(path: string): Promise<void> {
    const { network, files } = this.#options.platform
    files.remove(path)
    const listener = await listenRpc(network, path, (call) => this.#serve(call))
    this.#listeners.push(listener)
  }

  #serve(call: GrpcServerCall): void {
    const method = names.find((name) => methods[name].path === call.path)
    call.onMessage = (bytes) => {
      if (method === undefined) {
        call.finish({ code: grpcCodes.unimplemented, message: `unknown method ${call.path}` })
        return
      }
      const request = decodeSparseMessage(methods[method].request, bytes)
      this.calls.push({ method, request })
      this.#handle(method, request).then(
        (response) => call.reply(encodeSparseMessage(methods[method].response, response)),
        (error: unknown) => {
          const code = error instanceof Refusal ? error.code : grpcCodes.internal
          call.finish({ code, message: error instanceof Error ? error.message : String(error) })
        },
      )
    }
  }

  async #handle(method: MethodName, request: Readonly<Record<string, unknown>>): Promise<object> {
    const failure = this.failing[method]
    if (failure !== undefined) throw new Refusal(grpcCodes.internal, failure)
    const { name, nodeId, dataDir, platform } = this.#options
    const text = (field: string) => String(request[field] ?? '')
    const capabilities = (...types: string[]) => ({ capabilities: types.map((type) => ({ rpc: { type } })) })
    const size = () => Number(valueAt(request, ['capacityRange', 'requiredBytes']) ?? 0)
    switch (method) {
      case 'GetInfo':
        return {
          type: 'CSIPlugin',
          name,
          endpoint: this.#toDriverPath(this.#endpoint()),
          supportedVersions: ['1.0.0'],
        }
      case 'NodeGetInfo':
        return {
          nodeId,
          maxVolumesPerNode: 5,
          accessibleTopology: { segments: { [`topology.${name}/node`]: nodeId } },
        }
      case 'NodeGetCapabilities':
        return capabilities('STAGE_UNSTAGE_VOLUME', 'EXPAND_VOLUME')
      case 'ControllerGetCapabilities':
        return capabilities(
          'CREATE_DELETE_VOLUME',
          'PUBLISH_UNPUBLISH_VOLUME',
          'EXPAND_VOLUME',
          'GET_CAPACITY',
        )
      case 'CreateVolume': {
        const volumeId = text('name')
        const known = this.#sizes.get(volumeId)
        if (known !== undefined && known !== size())
          throw new Refusal(grpcCodes.alreadyExists, `${volumeId} exists with another size`)
        this.#sizes.set(volumeId, size())
        platform.files.makeDirectory(`${dataDir}/${volumeId}`)
        const accessibleTopology = [{ segments: { [`topology.${name}/node`]: nodeId } }]
        return {
          volume: { volumeId, capacityBytes: size(), volumeContext: { from: name }, accessibleTopology },
        }
      }
      case 'DeleteVolume':
        this.#sizes.delete(text('volumeId'))
        platform.files.removeTree(dataDir, text('volumeId'))
        return {}
      case 'ControllerPublishVolume':
        if (!this.#sizes.has(text('volumeId'))) throw new Refusal(grpcCodes.notFound, 'no such volume')
        return { publishContext: { device: `/dev/${text('volumeId')}` } }
      case 'ControllerExpandVolume':
        this.#sizes.set(text('volumeId'), size())
        return { capacityBytes: size(), nodeExpansionRequired: true }
      case 'NodeExpandVolume':
        return { capacityBytes: size() }
      case 'GetCapacity':
        return { availableCapacity: 10 * 1024 ** 3 }
      case 'NodePublishVolume':
        await this.#publish(text('volumeId'), this.#toHostPath(text('targetPath')), text('stagingTargetPath'))
        return {}
      case 'NodeUnpublishVolume':
        await this.#unpublish(this.#toHostPath(text('targetPath')))
        return {}
      default:
        return {}
    }
  }

  async #publish(volumeId: string, target: string, staging: string): Promise<void> {
    const { platform, dataDir, isMounting } = this.#options
    const wasStaged = this.calls.some(
      ({ method, request }) => method === 'NodeStageVolume' && request['stagingTargetPath'] === staging,
    )
    if (staging !== '' && !wasStaged)
      throw new Refusal(grpcCodes.failedPrecondition, 'the volume has not been staged')
    if (platform.files.exists(target)) return
    platform.files.makeDirectory(target)
    if (isMounting !== true) return
    const args = ['--bind', `${dataDir}/${volumeId}`, target]
    await platform.processes.run({ command: 'mount', args, timeoutMs: 10_000 })
  }

  async #unpublish(target: string): Promise<void> {
    const { platform, isMounting } = this.#options
    if (!platform.files.exists(target)) return
    if (isMounting === true)
      await platform.processes.run({
        command: 'umount',
        args: [target],
        timeoutMs: 10_000,
        allowFailure: true,
      })
    await platform.processes.run({ command: 'rmdir', args: [target], timeoutMs: 10_000 })
  }
}
