/**
 * Protobuf tables for CSI and plugin registration. Fields have their proto3 JSON names, as in
 * `lib/api/storage/csi-calls.ts`.
 * Source: container-storage-interface/spec 1.x, csi.proto; k8s.io/kubelet pluginregistration/v1.
 */
import { enumField, flag, int, repeated, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { many, map, type MessageTable, one } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { method } from '../rpc/method.ts'

const nothing: MessageTable = {}

const capability: MessageTable = {
  block: one(1, nothing),
  mount: one(2, { fsType: text(1), mountFlags: repeated(text(2)), volumeMountGroup: text(3) }),
  accessMode: one(3, {
    mode: enumField(1, {
      SINGLE_NODE_WRITER: 1,
      SINGLE_NODE_READER_ONLY: 2,
      MULTI_NODE_READER_ONLY: 3,
      MULTI_NODE_SINGLE_WRITER: 4,
      MULTI_NODE_MULTI_WRITER: 5,
      SINGLE_NODE_SINGLE_WRITER: 6,
      SINGLE_NODE_MULTI_WRITER: 7,
    }),
  }),
}
const capacityRange: MessageTable = { requiredBytes: int(1), limitBytes: int(2) }
const topology: MessageTable = { segments: map(1) }
const volume: MessageTable = {
  capacityBytes: int(1),
  volumeId: text(2),
  volumeContext: map(3),
  accessibleTopology: many(5, topology),
}
const amount: MessageTable = { value: int(1) }

/** The response table of a GetCapabilities method. */
const capabilities = (names: Readonly<Record<string, number>>): MessageTable => ({
  capabilities: many(1, { rpc: one(1, { type: enumField(1, names) }) }),
})

const registration = 'pluginregistration.Registration'
const node = 'csi.v1.Node'
const controller = 'csi.v1.Controller'

export const methods = {
  GetInfo: method(registration, 'GetInfo', nothing, {
    type: text(1),
    name: text(2),
    endpoint: text(3),
    supportedVersions: repeated(text(4)),
  }),
  NotifyRegistrationStatus: method(
    registration,
    'NotifyRegistrationStatus',
    { pluginRegistered: flag(1), error: text(2) },
    nothing,
  ),
  NodeGetInfo: method(node, 'NodeGetInfo', nothing, {
    nodeId: text(1),
    maxVolumesPerNode: int(2),
    accessibleTopology: one(3, topology),
  }),
  NodeGetCapabilities: method(
    node,
    'NodeGetCapabilities',
    nothing,
    capabilities({
      STAGE_UNSTAGE_VOLUME: 1,
      GET_VOLUME_STATS: 2,
      EXPAND_VOLUME: 3,
      VOLUME_CONDITION: 4,
      SINGLE_NODE_MULTI_WRITER: 5,
      VOLUME_MOUNT_GROUP: 6,
    }),
  ),
  NodeStageVolume: method(
    node,
    'NodeStageVolume',
    {
      volumeId: text(1),
      publishContext: map(2),
      stagingTargetPath: text(3),
      volumeCapability: one(4, capability),
      secrets: map(5),
      volumeContext: map(6),
    },
    nothing,
  ),
  NodeUnstageVolume: method(
    node,
    'NodeUnstageVolume',
    { volumeId: text(1), stagingTargetPath: text(2) },
    nothing,
  ),
  NodePublishVolume: method(
    node,
    'NodePublishVolume',
    {
      volumeId: text(1),
      publishContext: map(2),
      stagingTargetPath: text(3),
      targetPath: text(4),
      volumeCapability: one(5, capability),
      readonly: flag(6),
      secrets: map(7),
      volumeContext: map(8),
    },
    nothing,
  ),
  NodeUnpublishVolume: method(
    node,
    'NodeUnpublishVolume',
    { volumeId: text(1), targetPath: text(2) },
    nothing,
  ),
  NodeExpandVolume: method(
    node,
    'NodeExpandVolume',
    {
      volumeId: text(1),
      volumePath: text(2),
      capacityRange: one(3, capacityRange),
      stagingTargetPath: text(4),
      volumeCapability: one(5, capability),
      secrets: map(6),
    },
    { capacityBytes: int(1) },
  ),
  ControllerGetCapabilities: method(
    controller,
    'ControllerGetCapabilities',
    nothing,
    capabilities({ CREATE_DELETE_VOLUME: 1, PUBLISH_UNPUBLISH_VOLUME: 2, GET_CAPACITY: 4, EXPAND_VOLUME: 9 }),
  ),
  CreateVolume: method(
    controller,
    'CreateVolume',
    {
      name: text(1),
      capacityRange: one(2, capacityRange),
      volumeCapabilities: many(3, capability),
      parameters: map(4),
      secrets: map(5),
      accessibilityRequirements: one(7, { requisite: many(1, topology), preferred: many(2, topology) }),
      mutableParameters: map(8),
    },
    { volume: one(1, volume) },
  ),
  DeleteVolume: method(controller, 'DeleteVolume', { volumeId: text(1), secrets: map(2) }, nothing),
  ControllerPublishVolume: method(
    controller,
    'ControllerPublishVolume',
    {
      volumeId: text(1),
      nodeId: text(2),
      volumeCapability: one(3, capability),
      readonly: flag(4),
      secrets: map(5),
      volumeContext: map(6),
    },
    { publishContext: map(1) },
  ),
  ControllerUnpublishVolume: method(
    controller,
    'ControllerUnpublishVolume',
    { volumeId: text(1), nodeId: text(2), secrets: map(3) },
    nothing,
  ),
  ControllerExpandVolume: method(
    controller,
    'ControllerExpandVolume',
    {
      volumeId: text(1),
      capacityRange: one(2, capacityRange),
      secrets: map(3),
      volumeCapability: one(4, capability),
    },
    { capacityBytes: int(1), nodeExpansionRequired: flag(2) },
  ),
  ControllerModifyVolume: method(
    controller,
    'ControllerModifyVolume',
    { volumeId: text(1), secrets: map(2), mutableParameters: map(3) },
    nothing,
  ),
  GetCapacity: method(
    controller,
    'GetCapacity',
    { volumeCapabilities: many(1, capability), parameters: map(2), accessibleTopology: one(3, topology) },
    { availableCapacity: int(1), maximumVolumeSize: one(2, amount) },
  ),
} as const

export type MethodName = keyof typeof methods
