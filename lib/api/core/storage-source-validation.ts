/**
 * Validates the volume sources shared by pod volumes and PersistentVolumes.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import {
  checkEnum,
  checkLength,
  checkBounds,
  checkText,
  collect,
  type FieldErrors,
  requireText,
  type TextRule,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { fieldOf, isArray } from '../meta/json.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import type {
  AzureDiskVolumeSource,
  FCVolumeSource,
  ISCSIVolumeSource,
  PersistentVolumeSpec,
  Volume,
} from '../types.ts'
import { backstepProblems } from './path-validation.ts'

type Sources = Volume | PersistentVolumeSpec

const hostPathTypes = [
  '',
  'DirectoryOrCreate',
  'Directory',
  'FileOrCreate',
  'File',
  'Socket',
  'CharDevice',
  'BlockDevice',
]
const requiredFields: Readonly<Record<string, readonly string[]>> = {
  awsElasticBlockStore: ['volumeID'],
  azureDisk: ['diskName', 'diskURI'],
  azureFile: ['secretName', 'shareName'],
  cephfs: ['monitors'],
  cinder: ['volumeID'],
  flexVolume: ['driver'],
  gcePersistentDisk: ['pdName'],
  glusterfs: ['endpoints', 'path'],
  hostPath: ['path'],
  iscsi: ['targetPortal', 'iqn'],
  nfs: ['server', 'path'],
  photonPersistentDisk: ['pdID'],
  portworxVolume: ['volumeID'],
  quobyte: ['registry', 'volume'],
  rbd: ['monitors', 'image'],
  scaleIO: ['gateway', 'system', 'volumeName'],
  storageos: ['volumeName'],
  vsphereVolume: ['volumePath'],
}
const unitMax = 255

function isBlank(value: unknown): boolean {
  return isArray(value) ? value.length === 0 : !value
}

export function validateStorageSource(at: string, volumeName: string, sources: Sources): FieldErrors {
  const {
    awsElasticBlockStore,
    azureDisk,
    csi,
    fc,
    flocker,
    gcePersistentDisk,
    hostPath,
    iscsi,
    nfs,
    quobyte,
    storageos,
  } = sources
  const endpointsNamespace = fieldOf(sources.glusterfs, 'endpointsNamespace')
  return collect(
    Object.entries(sources).flatMap(([type, source]) =>
      (requiredFields[type] ?? [])
        .filter((name) => isBlank(fieldOf(source, name)))
        .map((name) => required(`${at}.${type}.${name}`)),
    ),
    checkText(`${at}.hostPath.path`, hostPath?.path, backstepProblems),
    checkEnum(`${at}.hostPath.type`, hostPath?.type, hostPathTypes),
    csi && driverNameProblems(`${at}.csi.driver`, csi.driver),
    checkText(`${at}.nfs.path`, nfs?.path, (path) =>
      path.startsWith('/') ? [] : ['must be an absolute path'],
    ),
    checkBounds(`${at}.awsElasticBlockStore.partition`, awsElasticBlockStore?.partition, 0, unitMax),
    checkBounds(`${at}.gcePersistentDisk.partition`, gcePersistentDisk?.partition, 0, unitMax),
    iscsi && iscsiProblems(`${at}.iscsi`, volumeName, iscsi),
    fc && fibreChannelProblems(`${at}.fc`, fc),
    azureDisk && azureDiskProblems(`${at}.azureDisk`, azureDisk),
    flocker &&
      !flocker.datasetName === !flocker.datasetUUID &&
      required(`${at}.flocker`, 'one of datasetName and datasetUUID is required'),
    checkText(`${at}.flocker.datasetName`, flocker?.datasetName, (name) =>
      name.includes('/') ? ["must not contain '/'"] : [],
    ),
    checkText(`${at}.quobyte.registry`, quobyte?.registry, (text) =>
      text.split(',').every((pair) => pair.includes(':'))
        ? []
        : ['must be a host:port pair or multiple pairs separated by commas'],
    ),
    Object.keys(sources.flexVolume?.options ?? {})
      .filter((key) => /^([^/]*\.)?(kubernetes|k8s)\.io(\/|$)/i.test(key))
      .map((key) =>
        invalidValue(
          `${at}.flexVolume.options[${key}]`,
          key,
          'kubernetes.io and k8s.io namespaces are reserved',
        ),
      ),
    typeof endpointsNamespace === 'string' &&
      requireText(`${at}.glusterfs.endpointsNamespace`, endpointsNamespace, dns1123LabelProblems),
    checkLength(`${at}.quobyte.tenant`, quobyte?.tenant, 64),
    checkText(`${at}.storageos.volumeName`, storageos?.volumeName, dns1123LabelProblems),
    checkText(`${at}.storageos.volumeNamespace`, storageos?.volumeNamespace, dns1123LabelProblems),
  )
}

/** A CSI driver name is a short, case-insensitive DNS subdomain. */
export function driverNameProblems(field: string, name: string | undefined): FieldErrors {
  return collect(
    checkLength(field, name, 63),
    requireText(field, name, (text) => dns1123SubdomainProblems(text.toLowerCase())),
  )
}

function iscsiProblems(at: string, volumeName: string, source: ISCSIVolumeSource): FieldErrors {
  const rule: TextRule = (name) =>
    /^(iqn\.\d{4}-\d\d\.[-.a-z\d]+:[^,;*&$|\s]+|eui\.[a-z\d]{16}|naa\.[a-z\d]{32})$/i.test(name)
      ? []
      : ['must be valid format starting with iqn, eui, or naa']
  return collect(
    checkText(`${at}.iqn`, source.iqn, rule),
    checkText(`${at}.initiatorName`, source.initiatorName, rule),
    checkBounds(`${at}.lun`, source.lun, 0, unitMax),
    (source.chapAuthDiscovery || source.chapAuthSession) && !source.secretRef && required(`${at}.secretRef`),
    source.initiatorName !== undefined &&
      `${volumeName}:${source.targetPortal}`.length > 64 &&
      invalidValue(
        `${at}.targetPortal`,
        source.targetPortal,
        'Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is specified.',
      ),
  )
}

function fibreChannelProblems(at: string, { targetWWNs, wwids, lun }: FCVolumeSource): FieldErrors {
  return collect(
    !targetWWNs === !wwids &&
      required(`${at}.targetWWNs`, 'must specify either targetWWNs or wwids, but not both'),
    targetWWNs &&
      (lun === undefined
        ? required(`${at}.lun`, 'lun is required if targetWWNs is specified')
        : checkBounds(`${at}.lun`, lun, 0, unitMax)),
  )
}

function azureDiskProblems(at: string, { cachingMode, kind, diskURI }: AzureDiskVolumeSource): FieldErrors {
  const start = kind === 'Managed' ? '/subscriptions/' : 'https://'
  return collect(
    checkEnum(`${at}.cachingMode`, cachingMode, ['None', 'ReadOnly', 'ReadWrite']),
    checkEnum(`${at}.kind`, kind, ['Dedicated', 'Managed', 'Shared']),
    checkText(`${at}.diskURI`, diskURI, (uri) =>
      uri.startsWith(start) ? [] : [`must start with ${start} for a disk of this kind`],
    ),
  )
}
