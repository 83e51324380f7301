- name: pod-hostpath
  vary: [spec.volumes.0.hostPath]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, hostPath: {path: /a, type: Directory}}]
- name: pod-nfs
  vary: [spec.volumes.0.nfs]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, nfs: {server: a, path: /a}}]
- name: pod-iscsi
  vary: [spec.volumes.0.iscsi]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, iscsi: {targetPortal: a, iqn: 'iqn.2001-04.com.example:a', lun: 1, chapAuthSession: true, secretRef: {name: a}, initiatorName: 'iqn.2001-04.com.example:b'}}]
- name: pod-fc
  vary: [spec.volumes.0.fc]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, fc: {targetWWNs: [a], lun: 1}}]
- name: pod-rbd
  vary: [spec.volumes.0.rbd]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, rbd: {monitors: [a], image: a}}]
- name: pod-cephfs
  vary: [spec.volumes.0.cephfs]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, cephfs: {monitors: [a]}}]
- name: pod-glusterfs
  vary: [spec.volumes.0.glusterfs]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, glusterfs: {endpoints: a, path: a}}]
- name: pod-cinder
  vary: [spec.volumes.0.cinder]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, cinder: {volumeID: a}}]
- name: pod-awselasticblockstore
  vary: [spec.volumes.0.awsElasticBlockStore]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, awsElasticBlockStore: {volumeID: a, partition: 1}}]
- name: pod-gcepersistentdisk
  vary: [spec.volumes.0.gcePersistentDisk]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, gcePersistentDisk: {pdName: a, partition: 1}}]
- name: pod-azurefile
  vary: [spec.volumes.0.azureFile]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, azureFile: {secretName: a, shareName: a}}]
- name: pod-azuredisk
  vary: [spec.volumes.0.azureDisk]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, azureDisk: {diskName: a, diskURI: /subscriptions/a, kind: Managed, cachingMode: ReadOnly}}]
- name: pod-flexvolume
  vary: [spec.volumes.0.flexVolume]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, flexVolume: {driver: a, options: {a: b}}}]
- name: pod-flocker
  vary: [spec.volumes.0.flocker]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, flocker: {datasetName: a}}]
- name: pod-quobyte
  vary: [spec.volumes.0.quobyte]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, quobyte: {registry: 'a:1', volume: a, tenant: a}}]
- name: pod-vspherevolume
  vary: [spec.volumes.0.vsphereVolume]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, vsphereVolume: {volumePath: a}}]
- name: pod-photonpersistentdisk
  vary: [spec.volumes.0.photonPersistentDisk]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, photonPersistentDisk: {pdID: a}}]
- name: pod-portworxvolume
  vary: [spec.volumes.0.portworxVolume]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, portworxVolume: {volumeID: a}}]
- name: pod-scaleio
  vary: [spec.volumes.0.scaleIO]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, scaleIO: {gateway: a, system: a, volumeName: a}}]
- name: pod-storageos
  vary: [spec.volumes.0.storageos]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, storageos: {volumeName: a, volumeNamespace: a}}]
- name: pod-secret
  vary: [spec.volumes.0.secret]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, secret: {secretName: a, defaultMode: 256, items: [{key: a, path: a, mode: 256}]}}]
- name: pod-configmap
  vary: [spec.volumes.0.configMap]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, configMap: {name: a, defaultMode: 256, items: [{key: a, path: a, mode: 256}]}}]
- name: pod-gitrepo
  vary: [spec.volumes.0.gitRepo]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, gitRepo: {repository: a, directory: a}}]
- name: pod-persistentvolumeclaim
  vary: [spec.volumes.0.persistentVolumeClaim]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]
- name: pod-downwardapi
  vary: [spec.volumes.0.downwardAPI]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, downwardAPI: {defaultMode: 256, items: [{path: a, mode: 256, fieldRef: {fieldPath: metadata.labels}}, {path: b, resourceFieldRef: {containerName: c, resource: limits.memory, divisor: 1Mi}}]}}]
- name: pod-projected
  vary: [spec.volumes.0.projected]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      serviceAccountName: web
      volumes: [{name: a, projected: {defaultMode: 256, sources: [{secret: {name: a, items: [{key: a, path: a, mode: 256}]}}, {configMap: {name: a, items: [{key: a, path: other}]}}, {downwardAPI: {items: [{path: c, fieldRef: {fieldPath: metadata.name}}]}}, {serviceAccountToken: {path: t, expirationSeconds: 600}}]}}]
- name: pod-csi
  vary: [spec.volumes.0.csi]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, csi: {driver: a.example, nodePublishSecretRef: {name: a}}}]
- name: pod-ephemeral
  vary: [spec.volumes.0.ephemeral]
  updates: false
  object:
    apiVersion: v1
    kind: Pod
    spec:
      containers: [{name: c, image: 'web:1'}]
      volumes: [{name: a, ephemeral: {volumeClaimTemplate: {metadata: {labels: {a: b}}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]
- name: persistent-hostpath
  vary: [spec.hostPath]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      hostPath: {path: /a, type: Directory}
- name: persistent-nfs
  vary: [spec.nfs]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      nfs: {server: a, path: /a}
- name: persistent-iscsi
  vary: [spec.iscsi]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      iscsi: {targetPortal: a, iqn: 'iqn.2001-04.com.example:a', lun: 1, chapAuthSession: true, secretRef: {name: a}, initiatorName: 'iqn.2001-04.com.example:b'}
- name: persistent-fc
  vary: [spec.fc]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      fc: {targetWWNs: [a], lun: 1}
- name: persistent-rbd
  vary: [spec.rbd]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      rbd: {monitors: [a], image: a}
- name: persistent-azuredisk
  vary: [spec.azureDisk]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      azureDisk: {diskName: a, diskURI: /subscriptions/a, kind: Managed, cachingMode: ReadOnly}
- name: persistent-csi
  vary: [spec.csi]
  updates: false
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      csi: {driver: a.example, volumeHandle: a, nodeStageSecretRef: {name: a, namespace: a}, controllerExpandSecretRef: {name: a, namespace: a}}
- name: persistent-volume
  object:
    apiVersion: v1
    kind: PersistentVolume
    spec:
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce, ReadOnlyMany]
      persistentVolumeReclaimPolicy: Retain
      storageClassName: a
      volumeMode: Filesystem
      local: {path: /a}
      nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Exists}]}]}}
    status: {phase: Available}
  also:
    spec.hostPath: [{path: /a}]
    spec.volumeAttributesClassName: [a]
- name: claim
  object:
    apiVersion: v1
    kind: PersistentVolumeClaim
    spec:
      accessModes: [ReadWriteOnce, ReadOnlyMany]
      resources: {requests: {storage: 1Gi}}
      selector: {matchLabels: {app: web}}
      storageClassName: a
      volumeName: a
      volumeMode: Filesystem
    status: {phase: Bound, capacity: {storage: 1Gi}, allocatedResources: {storage: 1Gi}, allocatedResourceStatuses: {storage: NodeResizePending}}
  also:
    spec.dataSource: [{kind: PersistentVolumeClaim, name: a}, {kind: PersistentVolumeClaim, name: ''}, {kind: Other, name: a}]
    spec.dataSourceRef: [{apiGroup: a.example, kind: Other, name: a}, {kind: Other, name: a}, {apiGroup: A B, kind: Other, name: a}]
    metadata.annotations: [{volume.beta.kubernetes.io/storage-class: a}]
- name: storage-class
  object:
    apiVersion: storage.k8s.io/v1
    kind: StorageClass
    provisioner: example.com/a
    parameters: {a: b}
    reclaimPolicy: Retain
    volumeBindingMode: Immediate
    allowVolumeExpansion: true
    allowedTopologies: [{matchLabelExpressions: [{key: a, values: [b]}]}]
- name: driver
  object:
    apiVersion: storage.k8s.io/v1
    kind: CSIDriver
    spec: {attachRequired: true, podInfoOnMount: true, storageCapacity: true, fsGroupPolicy: File, requiresRepublish: true, seLinuxMount: true, volumeLifecycleModes: [Ephemeral], tokenRequests: [{audience: a, expirationSeconds: 600}]}
- name: csi-node
  object:
    apiVersion: storage.k8s.io/v1
    kind: CSINode
    spec: {drivers: [{name: a.example, nodeID: a, topologyKeys: [a], allocatable: {count: 1}}]}
- name: capacity
  object:
    apiVersion: storage.k8s.io/v1
    kind: CSIStorageCapacity
    storageClassName: a
    capacity: 1Gi
    maximumVolumeSize: 1Gi
    nodeTopology: {matchLabels: {app: web}}
- name: attachment
  object:
    apiVersion: storage.k8s.io/v1
    kind: VolumeAttachment
    spec: {attacher: a.example, nodeName: n1, source: {persistentVolumeName: a}}
    status: {attached: true, attachError: {message: a}}
  also:
    spec.source.inlineVolumeSpec: [{}]
