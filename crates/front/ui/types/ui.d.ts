// The types that the UI's modules share.

type View = import("preact").ComponentChildren;
/** What a template takes. Handlers in it get their arguments unchecked. */
type Hole = View | ((...args: any[]) => unknown);
type Level = "critical" | "warning" | "maintenance" | "passing" | "unknown";
type Query = Record<string, string | number | boolean | undefined>;
type Permission = [resource: string, name?: string];
type Values = Record<string, any>;

/** Browsers have it if they pass a context to a reviver. */
interface JSON {
  rawJSON(text: string): unknown;
}

interface Settings {
  API: string;
  Datacenter: string;
  NodeName: string;
  Version: string;
  ACLsEnabled: boolean;
  DashboardURLTemplates?: { service?: string };
}

interface Route {
  datacenter: string;
  section: string;
  rest: string[];
  query: URLSearchParams;
}

interface Page {
  section: string;
  title: string;
  view: () => View;
}

interface Call {
  method: string;
  url: string;
  body?: string | Uint8Array<ArrayBuffer>;
}

/** The last answer of a route, and the error if the last request failed. It has neither while it is loading. */
interface Live<T> {
  data?: T;
  headers?: Headers;
  answeredAt?: number;
  error?: { status: number; message: string };
}

interface Field {
  label: string;
  type?: "lines" | "password" | "file" | "one" | "several";
  value?: unknown;
  example?: string;
  options?: [value: string, label: string][];
}

interface Action {
  title: string;
  text?: string;
  verb: string;
  success: string;
  isDestructive?: boolean;
  fields?: Record<string, Field>;
  /** Changes nothing. Returns no plan while the form is incomplete, and throws to refuse. */
  plan(values: Values): Plan | undefined | Promise<Plan | undefined>;
}

interface Plan {
  calls: Call[];
  /** By default, the calls as curl commands. */
  command?: string;
  preview?: View;
  /** By default, the calls are sent in turn. */
  run?(calls: Call[]): Promise<unknown>;
  after?(answer: any): void;
  /** Keeps the dialog open with this content. */
  result?(answer: any): View;
}
