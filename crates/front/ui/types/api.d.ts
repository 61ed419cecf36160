// The fields of the HTTP API that the UI reads.

interface Check {
  Node: string;
  CheckID: string;
  Name: string;
  Status: string;
  Notes: string;
  Output: string;
  ServiceID: string;
  ServiceName: string;
  Type: string;
}

interface Service {
  ID: string;
  Service: string;
  Tags: string[] | null;
  Address: string;
  Port: number;
  Meta: Record<string, string> | null;
  Kind?: string;
  Connect?: { Native?: boolean };
  Proxy?: { DestinationServiceName?: string; DestinationServiceID?: string; Upstreams?: Upstream[] };
}

interface Upstream {
  DestinationType?: string;
  DestinationName: string;
  DestinationPeer?: string;
  Datacenter?: string;
  LocalBindAddress?: string;
  LocalBindPort?: number;
  LocalBindSocketPath?: string;
}

interface ServiceSummary {
  Name: string;
  Tags: string[] | null;
  Nodes: string[] | null;
  InstanceCount: number;
  ChecksPassing: number;
  ChecksWarning: number;
  ChecksCritical: number;
  Kind?: string;
  ConnectNative: boolean;
  ConnectedWithProxy: boolean;
}

interface CatalogNode {
  ID: string;
  Node: string;
  Address: string;
  Datacenter: string;
  Meta: Record<string, string> | null;
}

type NodeDetail = CatalogNode & { Services: Service[] | null; Checks: Check[] | null };
type Instance = { Node: CatalogNode; Service: Service; Checks: Check[] };
type Coordinate = { Vec: number[]; Height: number; Adjustment: number };
type Member = { Name: string; Addr: string; Status: number; Tags: Record<string, string> };
type Entry = { Key: string; Value: string | null; Flags: string; ModifyIndex: number; Session?: string };

interface DnsExplanation {
  Name: string;
  Notes: string[];
  Included: number;
  Excluded: { Node: string; ServiceID: string; Reasons: string[] }[];
}

/** It has either an action or permissions, which are rules for HTTP requests. */
interface Intention {
  ID?: string;
  SourceName: string;
  SourcePeer?: string;
  SourceSamenessGroup?: string;
  DestinationName: string;
  Action?: string;
  Permissions?: object[];
  JWT?: { Providers?: object[] };
  Description?: string;
  Precedence: number;
}

interface Envoy {
  ProxyID: string;
  Service: string;
  Version: string;
  Current: boolean;
  Rejections: string[];
  Problems: string[];
}

/** An intention inside the config entry of its destination. */
interface IntentionSource extends Pick<Intention, "Action" | "Permissions" | "Description"> {
  Name: string;
  Peer?: string;
  SamenessGroup?: string;
  LegacyID?: string;
  LegacyMeta?: Record<string, string>;
}

interface ConfigEntry {
  Kind: string;
  Name?: string;
  Meta?: Record<string, string>;
  Sources?: IntentionSource[];
  ModifyIndex: number;
}

interface CaRoot {
  ID: string;
  Name: string;
  Active: boolean;
  NotAfter: string;
  RootCert: string;
  PrivateKeyType: string;
  PrivateKeyBits: number;
}

type CaRoots = { TrustDomain: string; Roots: CaRoot[] | null };

interface Session {
  ID: string;
  Name: string;
  Node: string;
  TTL: string;
  Behavior: string;
  LockDelay: number;
  NodeChecks: string[] | null;
  ServiceChecks: { ID: string }[] | null;
}

interface RaftServer {
  ID: string;
  Name: string;
  Address: string;
  Version: string;
  Status: string;
  Healthy: boolean;
  LastContact: string;
  LastTerm: number;
  LastIndex: number;
  NodeType: string;
  ReadReplica?: boolean;
  RedundancyZone?: string;
}

interface RaftCluster {
  Healthy: boolean;
  FailureTolerance: number;
  Leader: string;
  Servers: Record<string, RaftServer>;
  RedundancyZones?: Record<string, { Servers: string[]; Voters: string[] | null }>;
}

/** What `quorate doctor` says. Remedies have commands and settings in backticks. */
interface Diagnosis {
  Findings: {
    Code: string;
    Severity: "critical" | "warning" | "note";
    Nodes: string[];
    Message: string;
    Remedy: string;
    Since: string | null;
  }[];
}

type Replication = { Kind: string; Prefix: string; Source: string; LagSeconds: number; Error: string };
type Federation = { Primary: string; Successor: string; Datacenters: Datacenter[]; DownSince: Record<string, string> };

interface Datacenter {
  Name: string;
  Link: string;
  Error: string;
  Servers: number;
  RoundTripMs: number;
  Replication: Replication[] | null;
}

/** A token, policy, role or auth method. */
interface AclObject {
  AccessorID?: string;
  ID?: string;
  Name?: string;
  Description?: string;
  Type?: string;
  Rules?: string;
  Config?: object;
  Policies?: AclObject[];
  Roles?: AclObject[];
  ServiceIdentities?: { ServiceName: string }[];
  NodeIdentities?: { NodeName: string }[];
  TemplatedPolicies?: { TemplateName: string; TemplateVariables?: { Name: string } }[];
  Datacenters?: string[];
  Local?: boolean;
  AuthMethod?: string;
  CreateTime?: string;
  ExpirationTime?: string;
  ModifyIndex?: number;
}

interface AclExplanation {
  Allowed: boolean;
  Reason: string;
  Rules: { Rule: string; Policy: string; PolicyID: string; Role: string; Decides: boolean }[];
}

type Finding = { Severity: Level; Server: string | null; Text: string; Recovery: number | null; Since: string };
type Failover = { Enabled: boolean; RecoveriesDisabled: boolean; Clusters: DatabaseSummary[] };

interface DatabaseSummary {
  Alias: string;
  Primary: string;
  ServerCount: number;
  Status: Level;
  Findings: Finding[];
  ActiveRecovery: number | null;
}

interface DatabaseCluster extends DatabaseSummary {
  Successor: string | null;
  NoSuccessorReason: string | null;
  Servers: Database[];
}

interface Database {
  Name: string;
  Source: string | null;
  Role: string;
  Status: Level;
  Reachability: string;
  Error: string | null;
  Version: string | null;
  ReadOnly: boolean | null;
  LagSeconds: number | null;
  SemiSync: boolean | null;
  Channels: { Receiver: string; Applier: string; ReceiverError: string | null; ApplierError: string | null }[];
  ErrantGTIDs: string;
  Datacenter: string;
  Downtime: { Reason: string; Until: string } | null;
  MoveTargets: string[] | null;
}

type Progress = { State: string; Steps: { Time: string; Text: string }[]; Error: string | null };

interface Recovery extends Progress {
  ID: number;
  Kind: string;
  Description: string;
  Failed: string;
  Successor: string | null;
  RequestedBy: string | null;
  Started: string;
  Ended: string | null;
  LostTransactions: number | null;
  LostReplicas: string[];
  Votes: { Observer: string; Vote: string; Text: string }[];
  NeedsAcknowledgement: boolean;
  Acknowledgement: { By: string; Comment: string } | null;
}

type GridSummary = {
  Name: string;
  Version: number | null;
  Hosts: number;
  State: string;
  Problem: string;
  Since: string | null;
};

interface Grid {
  Name: string;
  State: string;
  Problems: string[];
  Descriptor: string;
  Index: number;
  Hosts: { Name: string; Node: string; Build: string; Version: number | null; State: string }[];
  Notices: string[];
  Subsystems: Subsystem[];
  Edges: { From: string; To: string }[];
  Watermarks: Watermark[];
  Sources: { Name: string; LagBytes: number | null; LagRecords: number | null }[];
}

interface Watermark {
  Path: string;
  State: string;
  Time: number | null;
  WaitsFor: number | null;
  Open: number | null;
  Outliers: number | null;
}

interface Subsystem {
  Name: string;
  Host: string;
  Place: string;
  State: string;
  Stall: string;
  PerSecond: number | null;
  Queue: number | null;
  Errors: number | null;
}

type Horizon = { Index: number; Time: string };
type Timeline = { Events: TimelineEvent[]; Next: number | null; Horizon: Horizon; Restored: Horizon | null };

interface TimelineEvent {
  Index: number;
  Time: string;
  Author: string;
  AuthorName: string;
  Kind: string;
  Text: string;
  Node: string;
  Service: string;
  Name: string;
  Key: string | null;
  Keys: number;
  From: string;
  To: string;
  Output: string;
  Count: number;
  FirstTime: string;
  Thinned: boolean;
}

type Version = {
  Index: number;
  Time: string | null;
  Author: string;
  AuthorName: string;
  Action: string;
  Value: string | null;
  Flags: string;
};

interface Versions {
  Versions: Version[];
  More: boolean;
  Thinned: boolean;
  Excluded: boolean;
  ValuesShown: boolean;
  Horizon: Horizon;
}

interface UndoReport {
  Kind: string;
  Possible: number;
  Conflicts: number;
  Missing: number;
  ChangedCatalog: boolean;
  Steps: { Name: string; Action: string; WasLocked: boolean; Conflict: string }[];
}

type LoadSample = {
  Time: string;
  WritesPerSecond: number;
  CommitMilliseconds: number | null;
  Lag: Record<string, number>;
};
