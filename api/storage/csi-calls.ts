/**
 * What the controller manager asks of a storage driver, which only a node can reach:
 * `POST nodes/<name>/storage`, which the API server passes on to the node's kubelet. Messages are those of
 * the Container Storage Interface in proto3's JSON names, with numbers for int64. The kubelet's own driver
 * for local folders answers the same calls.
 *
 * Source: container-storage-interface/spec, csi.proto (service Controller).
 */

/** The driver of local folders, which every kubelet has. */
export const localPathDriver = 'skedia.dev/local-path'

/** The subresource of a node, and the path of its kubelet, that takes the calls. */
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
  readonly accessibilityRequirements?:
    | { readonly requisite: readonly CsiTopology[]; readonly preferred: readonly CsiTopology[] }
    | undefined
}

export interface CreateVolumeResponse {
  readonly volume: {
    readonly volumeId: string
    /** 0 or absent: as asked for. */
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

/** Method → request and response. Zeros, false and empty texts are absent from responses. */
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
  'ControllerGetCapabilities',
  'GetCapacity',
]

/** True for what the controllers may ask for; the rest of a driver is its kubelet's business. */
export function isControllerMethod(method: string): method is CsiMethod {
  return controllerMethods.includes(method)
}

/** The body of a call. */
export interface CsiCall<M extends CsiMethod = CsiMethod> {
  readonly driver: string
  readonly method: M
  readonly request: CsiCalls[M]['request']
}
