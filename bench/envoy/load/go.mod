module quorate.dev/bench/envoy

go 1.27.0
