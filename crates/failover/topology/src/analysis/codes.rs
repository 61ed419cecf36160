//! What can be wrong. The names are orchestrator's, because people's hooks and alerts match on them.

/// An enum whose variants have a name and a description.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($variant:ident = $name:literal: $description:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $type {
            $(#[doc = $description] $variant,)+
        }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The name that hooks and the API use.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// A sentence for people.
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => $description,)+
                }
            }
        }
    };
}

named! {
    /// What is wrong with a server.
    Code {
        DeadPrimary = "DeadMaster": "The primary is down, and its replicas have lost it",
        DeadPrimaryAndSomeReplicas = "DeadMasterAndSomeReplicas": "The primary and some replicas are down, and the others have lost it",
        DeadPrimaryAndReplicas = "DeadMasterAndReplicas": "The primary and all its replicas are down",
        DeadPrimaryWithoutReplicas = "DeadMasterWithoutReplicas": "The primary is down and has no replicas",
        HungPrimary = "HungMaster": "The primary answers, but commits nothing",
        FullPrimary = "MasterDiskFull": "The primary's disk is full",
        TooManyConnections = "TooManyConnections": "The server has no connection left",
        UnreachablePrimary = "UnreachableMaster": "The primary does not answer us, but its death is not confirmed",
        UnreachablePrimaryWithLaggingReplicas = "UnreachableMasterWithLaggingReplicas": "The primary does not answer us, and all its replicas lag",
        SemiSyncMayBeLocked = "LockedSemiSyncMasterHypothesis": "The primary has too few semi-synchronous replicas",
        SemiSyncLocked = "LockedSemiSyncMaster": "The primary's commits wait for semi-synchronous replicas, and too few acknowledge",
        TooManySemiSyncReplicas = "MasterWithTooManySemiSyncReplicas": "The primary has more semi-synchronous replicas than it waits for",
        ReadOnlyPrimary = "NoWriteableMasterStructureWarning": "The primary is read-only",
        PrimaryWithoutReplicas = "MasterWithoutReplicas": "The primary has no replicas",
        OnlyReplicaStopped = "MasterSingleReplicaNotReplicating": "The primary's only replica does not replicate",
        OnlyReplicaDead = "MasterSingleReplicaDead": "The primary's only replica does not answer",
        AllReplicasStopped = "AllMasterReplicasNotReplicating": "None of the primary's replicas replicates",
        AllReplicasStoppedOrDead = "AllMasterReplicasNotReplicatingOrDead": "Each of the primary's replicas does not replicate or does not answer",
        DeadCoPrimary = "DeadCoMaster": "A co-primary is down, and its replicas have lost it",
        DeadCoPrimaryAndSomeReplicas = "DeadCoMasterAndSomeReplicas": "A co-primary and some replicas are down, and the others have lost it",
        UnreachableCoPrimary = "UnreachableCoMaster": "A co-primary does not answer us, but its death is not confirmed",
        AllCoPrimaryReplicasStopped = "AllCoMasterReplicasNotReplicating": "None of a co-primary's replicas replicates",
        DeadIntermediate = "DeadIntermediateMaster": "A replica is down, and its own replicas have lost it",
        DeadIntermediateWithLostReplica = "DeadIntermediateMasterWithSingleReplicaFailingToConnect": "A replica is down, and its only replica has lost it",
        DeadIntermediateWithStoppedReplica = "DeadIntermediateMasterWithSingleReplica": "A replica is down, and its only replica is stopped",
        DeadIntermediateAndSomeReplicas = "DeadIntermediateMasterAndSomeReplicas": "A replica and some of its replicas are down, and the others have lost it",
        DeadIntermediateAndReplicas = "DeadIntermediateMasterAndReplicas": "A replica and all its replicas are down",
        UnreachableIntermediate = "UnreachableIntermediateMaster": "A replica with replicas does not answer us, but its death is not confirmed",
        UnreachableIntermediateWithLaggingReplicas = "UnreachableIntermediateMasterWithLaggingReplicas": "A replica does not answer us, and all its replicas lag",
        IntermediateLostByAll = "AllIntermediateMasterReplicasFailingToConnectOrDead": "A replica answers us, but none of its replicas can connect to it",
        AllIntermediateReplicasStopped = "AllIntermediateMasterReplicasNotReplicating": "None of a replica's own replicas replicates",
        BinlogServerCannotConnect = "BinlogServerFailingToConnectToMaster": "A binlog server can't connect to its source",
        ReplicaCannotConnect = "FirstTierReplicaFailingToConnectToMaster": "A replica can't connect to the primary",
        DeadGroupMember = "DeadReplicationGroupMemberWithReplicas": "A member of a replication group is down, and its replicas have lost it",
        DeadReplica = "DeadReplica": "A replica is down",
        Unfenced = "UnfencedFormerMaster": "A former primary answers, and is not confirmed to refuse writes",
        RewoundPrimary = "RewoundMaster": "The primary has come back with fewer transactions than it had",
        Rewound = "RewoundReplica": "The server lacks transactions that it once wrote, and can't get them by replication",
        ErrantReplica = "ErrantReplica": "The server has transactions that its source or its primary lacks",
    }
}

named! {
    /// What would hinder a failover of a server.
    Warning {
        StatementAndMixed = "StatementAndMixedLoggingReplicasStructureWarning": "Its replicas log in the formats STATEMENT and MIXED",
        StatementAndRow = "StatementAndRowLoggingReplicasStructureWarning": "Its replicas log in the formats STATEMENT and ROW",
        MixedAndRow = "MixedAndRowLoggingReplicasStructureWarning": "Its replicas log in the formats MIXED and ROW",
        SeveralReleases = "MultipleMajorVersionsLoggingReplicasStructureWarning": "Its replicas are of different release series",
        NoLoggingReplicas = "NoLoggingReplicasStructureWarning": "None of its replicas logs what it replicates",
        GtidModes = "DifferentGTIDModesStructureWarning": "It and its replicas differ in gtid_mode",
        Errant = "ErrantGTIDStructureWarning": "One of its replicas has errant transactions",
        NoGtids = "NoFailoverSupportStructureWarning": "Without GTIDs, a replica that is behind can't follow a new primary",
        ReadOnly = "NoWriteableMasterStructureWarning": "It is read-only",
        NoPromotableReplica = "NoPromotableReplicaStructureWarning": "None of its replicas may be promoted",
        Galera = "GaleraStructureWarning": "It is a node of a Galera cluster, so its replicas are neither promoted nor moved",
        ImmovableSource = "ImmovableSourceStructureWarning": "It replicates from outside its cluster, and its successor would not",
        TooFewSemiSyncReplicas = "NotEnoughValidSemiSyncReplicasStructureWarning": "It has too few semi-synchronous replicas, and commits without them",
    }
}

/// The kind of recovery that a finding calls for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// A replica becomes the primary.
    Promote,
    /// The server's replicas get a different source.
    Rehome,
}
