`timescale 1ns/1ns
module counter(input clock, output logic [`WIDTH-1:0] count = 0);
  always_ff @(posedge clock) count <= count + 1;
endmodule
