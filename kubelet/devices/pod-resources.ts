/**
 * The pod resources API, from which monitoring agents and CNI plugins learn which container has which device.
 * Containers have no exclusive CPUs or memory here, so those lists are empty.
 * Source: k8s.io/kubelet, podresources/v1/api.proto.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { grpcCodes, type GrpcServerCall } from '../../lib/platform/grpc.ts'
import type { Listener } from '../../lib/platform/network.ts'
import { repeated, text } from '../../lib/platform/encoding/protobuf/field.ts'
import {
  decodeSparseMessage,
  encodeSparseMessage,
  many,
  type MessageOf,
  one,
} from '../../lib/platform/encoding/protobuf/sparse.ts'
import type { PodManager } from '../pods/pod-manager.ts'
import { initContainersOf, mainContainersOf } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { method } from '../rpc/method.ts'
import { listenRpc } from '../rpc/socket-rpc.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { isSidecar } from '../../lib/api/core/pod-resources.ts'

const service = 'v1.PodResourcesLister'
const resourceDevices = { resource: text(1), ids: repeated(text(2)) }
const claimedDevice = {
  cdiDevices: many(1, { name: text(1) }),
  driver: text(2),
  poolName: text(3),
  deviceName: text(4),
  shareId: text(5),
}
const podResources = {
  name: text(1),
  namespace: text(2),
  containers: many(3, {
    name: text(1),
    devices: many(2, resourceDevices),
    claims: many(5, { name: text(2), namespace: text(3), devices: many(4, claimedDevice) }),
  }),
}

export const podResourcesMethods = {
  list: method(service, 'List', {}, { pods: many(1, podResources) }),
  /** v1alpha1's messages are a subset of v1's, and clients skip the fields that they do not know. */
  alphaList: method('v1alpha1.PodResourcesLister', 'List', {}, { pods: many(1, podResources) }),
  get: method(service, 'Get', { name: text(1), namespace: text(2) }, { pod: one(1, podResources) }),
  allocatable: method(service, 'GetAllocatableResources', {}, { devices: many(1, resourceDevices) }),
}

/** A failure is only logged, because pods can run without this API. */
export async function servePodResources(
  context: WorkerContext,
  manager: PodManager,
): Promise<Listener | undefined> {
  const { files, network, log } = context.platform
  const directory = `${context.config.rootDir}/pod-resources`
  try {
    files.makeDirectory(directory, { mode: 0o750 })
    files.remove(`${directory}/kubelet.sock`)
    return await listenRpc(network, `${directory}/kubelet.sock`, (call) => {
      call.onMessage = (request) => {
        try {
          respond(context, manager, call, request)
        } catch (error) {
          call.finish({ code: grpcCodes.unknown, message: messageOf(error) })
        }
      }
    })
  } catch (error) {
    log.warn('the pod resources API is unavailable on this node', { error: messageOf(error) })
    return undefined
  }
}

function respond(
  context: WorkerContext,
  manager: PodManager,
  call: GrpcServerCall,
  request: Uint8Array,
): void {
  const { list, alphaList, get, allocatable } = podResourcesMethods
  const { gates } = context.features
  const pods = manager.pods.filter(
    ({ metadata }) =>
      !gates.KubeletPodResourcesListUseActivePods || manager.worker(metadata.uid)?.isFinished === false,
  )
  if (call.path === list.path || call.path === alphaList.path)
    return call.reply(
      encodeSparseMessage(list.response, { pods: pods.map((pod) => resourcesOf(context, pod)) }),
    )
  if (call.path === allocatable.path)
    return call.reply(encodeSparseMessage(allocatable.response, { devices: context.devices?.allocatable() }))
  if (call.path !== get.path || !gates.KubeletPodResourcesGet)
    return call.finish({ code: grpcCodes.unimplemented, message: `unknown or disabled method ${call.path}` })
  const { name, namespace } = decodeSparseMessage(get.request, request)
  const pod = pods.find(({ metadata }) => metadata.name === name && metadata.namespace === namespace)
  if (pod === undefined) throw new Error(`pod ${name} in namespace ${namespace} not found`)
  call.reply(encodeSparseMessage(get.response, { pod: resourcesOf(context, pod) }))
}

function resourcesOf(
  { devices, claims, features }: WorkerContext,
  pod: KubeletPod,
): MessageOf<typeof podResources> {
  const { name, namespace, uid } = pod.metadata
  const containers = [...initContainersOf(pod).filter(isSidecar), ...mainContainersOf(pod)].map(
    (container) => ({
      name: container.name,
      devices: devices?.devicesOf(uid, container.name),
      claims: (features.gates.KubeletPodResourcesDynamicResources ? claims.claimsOf(pod, container) : []).map(
        (used) => ({
          ...used.claim,
          devices: used.devices.map((device) => ({
            ...device,
            cdiDevices: device.cdiDeviceIds?.map((id) => ({ name: id })),
          })),
        }),
      ),
    }),
  )
  return { name, namespace, containers }
}
