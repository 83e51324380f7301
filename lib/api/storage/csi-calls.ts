/**
 * The protocol for CSI controller calls. Drivers are reachable only from their node, so the controller
 * manager sends `POST nodes/<name>/storage` and the API server proxies it to the kubelet. Messages use the
 * proto3 JSON field names of CSI, with int64 as numbers. The kubelet's built-in local-path driver implements
 * the same calls.
 *
 * Source: container-storage-interface/spec, csi.proto (service Controller).
 */
import { ApiError, internalError } from '../meta/status.ts'

/** The local directory driver built into every kubelet. */
export const localPathDriver = 'skedia.dev/local-path'
/** Nodes with the same value of this label share a file system, and so their local-path volumes. */
export const machineLabel = 'skedia.dev/machine'

/** The name of both the node subresource and the kubelet endpoint. */
export const storagePath = 'storage'

export interface CsiTopology {
  readonly segments: Readonly<Record<string, string>>
}

export interface CsiVolumeCapability {
  readonly block?: Readonly<Record<string, never>> | undefined
  readonly mount?: { readonly fsType?: string; readonly mountFlags?: readonly string[] } | undefined
  readonly accessMode: { readonly mode: string }
}

export interface CreateVolumeRequest {
  readonly name: string
  readonly capacityRange: { readonly requiredBytes: number }
  readonly volumeCapabilities: readonly CsiVolumeCapability[]
  readonly parameters?: Readonly<Record<string, string>> | undefined
  readonly secrets?: Readonly<Record<string, string>> | undefined
  readonly mutableParameters?: Readonly<Record<string, string>> | undefined
  readonly accessibilityRequirements?:
    | { readonly requisite: readonly CsiTopology[]; readonly preferred: readonly CsiTopology[] }
    | undefined
}

export interface CreateVolumeResponse {
  readonly volume: {
    readonly volumeId: string
    /** If 0 or unset, the requested capacity is assumed. */
    readonly capacityBytes?: number | undefined
    readonly volumeContext?: Readonly<Record<string, string>> | undefined
    readonly accessibleTopology?: readonly CsiTopology[] | undefined
  }
}

export interface DeleteVolumeRequest {
  readonly volumeId: string
  readonly secrets?: Readonly<Record<string, string>> | undefined
}

export interface ControllerPublishVolumeRequest {
  readonly volumeId: string
  readonly nodeId: string
  readonly volumeCapability: CsiVolumeCapability
  readonly readonly?: boolean | undefined
  readonly secrets?: Readonly<Record<string, string>> | undefined
  readonly volumeContext?: Readonly<Record<string, string>> | undefined
}

export interface ControllerExpandVolumeRequest {
  readonly volumeId: string
  readonly capacityRange: { readonly requiredBytes: number }
  readonly secrets?: Readonly<Record<string, string>> | undefined
  readonly volumeCapability: CsiVolumeCapability
}

export interface GetCapacityRequest {
  readonly volumeCapabilities?: readonly CsiVolumeCapability[] | undefined
  readonly parameters?: Readonly<Record<string, string>> | undefined
  readonly accessibleTopology?: CsiTopology | undefined
}

type Nothing = Readonly<Record<string, never>>

/** Request and response types by method. Responses omit zero values. */
export interface CsiCalls {
  readonly CreateVolume: { readonly request: CreateVolumeRequest; readonly response: CreateVolumeResponse }
  readonly DeleteVolume: {
    readonly request: DeleteVolumeRequest
    readonly response: Nothing
  }
  readonly ControllerPublishVolume: {
    readonly request: ControllerPublishVolumeRequest
    readonly response: { readonly publishContext?: Readonly<Record<string, string>> | undefined }
  }
  readonly ControllerUnpublishVolume: {
    readonly request: Pick<ControllerPublishVolumeRequest, 'volumeId' | 'nodeId' | 'secrets'>
    readonly response: Nothing
  }
  readonly ControllerExpandVolume: {
    readonly request: ControllerExpandVolumeRequest
    readonly response: {
      readonly capacityBytes?: number | undefined
      readonly nodeExpansionRequired?: boolean | undefined
    }
  }
  readonly ControllerModifyVolume: {
    readonly request: DeleteVolumeRequest & Pick<CreateVolumeRequest, 'mutableParameters'>
    readonly response: Nothing
  }
  readonly ControllerGetCapabilities: {
    readonly request: Nothing
    readonly response: {
      readonly capabilities?: readonly { readonly rpc?: { readonly type?: string } }[] | undefined
    }
  }
  readonly GetCapacity: {
    readonly request: GetCapacityRequest
    readonly response: {
      readonly availableCapacity?: number | undefined
      readonly maximumVolumeSize?: { readonly value?: number } | undefined
    }
  }
}

export type CsiMethod = keyof CsiCalls

const controllerMethods: readonly string[] = [
  'CreateVolume',
  'DeleteVolume',
  'ControllerPublishVolume',
  'ControllerUnpublishVolume',
  'ControllerExpandVolume',
  'ControllerModifyVolume',
  'ControllerGetCapabilities',
  'GetCapacity',
]

/** Whether controllers may call this method. All other methods are reserved for the kubelet. */
export function isControllerMethod(method: string): method is CsiMethod {
  return controllerMethods.includes(method)
}

/** The body of a call. */
export interface CsiCall<M extends CsiMethod = CsiMethod> {
  readonly driver: string
  readonly method: M
  readonly request: CsiCalls[M]['request']
}

/** A call of any method. Checking `method` narrows `request`. */
export type AnyCsiCall = { [M in CsiMethod]: CsiCall<M> }[CsiMethod]

/** The response to a call that the driver has failed. `code` is the name of a gRPC status code. */
export function driverFailure(code: string, message: string): ApiError {
  return new ApiError({ ...internalError(message).status, details: { causes: [{ reason: code, message }] } })
}

export function isDriverFailure(error: unknown, code: 'InvalidArgument' | 'ResourceExhausted'): boolean {
  return error instanceof ApiError && error.status.details?.causes?.[0]?.reason === code
}
